//! Test cards and their behavior, following Stripe's testing documentation.

use serde::{Deserialize, Serialize};

/// The codes and message of a card decline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decline {
    pub(crate) code: &'static str,
    pub(crate) decline_code: &'static str,
    pub(crate) message: &'static str,
}

/// How a test card responds to an authorization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CardBehavior {
    Succeeds,
    Declines(Decline),
    /// Succeeds after the cardholder authenticates.
    RequiresAuthentication,
    DeclinesAfterAuthentication(Decline),
    /// Succeeds, and requires authentication only if the merchant requests it.
    AuthenticationOptional,
    /// The payment succeeds. Each refund first succeeds, and fails shortly afterwards.
    RefundsFail,
    /// Succeeds, but its refunds stay pending for a while.
    RefundsPending,
    /// Succeeds, and the bank opens these disputes when the charge is captured.
    Disputed(&'static [DisputeGrounds<'static>]),
    /// Succeeds, and Radar places the payment in review.
    ElevatedRisk,
    /// Succeeds, and the bank issues an early fraud warning when the charge is captured.
    ReportedAsFraud,
    /// Stands in for a real card, which Stripe has no test id for. It is the only card that succeeds in live mode.
    Real,
}

/// The grounds on which a bank opens a dispute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DisputeGrounds<'a> {
    pub(crate) reason: &'a str,
    /// Whether the bank only requests information, instead of withdrawing the funds.
    pub(crate) is_inquiry: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TestCard {
    /// The card's payment method id, such as `pm_card_visa`. Every merchant account can use it.
    pub(crate) payment_method_id: &'static str,
    pub(crate) number: &'static str,
    pub(crate) brand: &'static str,
    pub(crate) behavior: CardBehavior,
}

impl TestCard {
    /// Looks up a card by an id such as `pm_card_visa`.
    pub(crate) fn by_payment_method_id(payment_method_id: &str) -> Option<&'static TestCard> {
        CARDS.iter().find(|card| card.payment_method_id == payment_method_id)
    }

    /// Looks up a card by number, ignoring whitespace and dashes.
    pub(crate) fn by_number(number: &str) -> Option<&'static TestCard> {
        let digits: String = number.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
        CARDS.iter().find(|card| card.number == digits)
    }

    /// Returns the decline for a test card in live mode, or for a real card in test mode.
    pub(crate) fn decline_in_mode(&self, is_live: bool) -> Option<Decline> {
        match (self.behavior == CardBehavior::Real, is_live) {
            (false, true) => Some(LIVE_MODE_TEST_CARD),
            (true, false) => Some(TEST_MODE_LIVE_CARD),
            _ => None,
        }
    }

    pub(crate) fn last4(&self) -> &'static str {
        self.number.get(self.number.len().saturating_sub(4)..).unwrap_or(self.number)
    }
}

/// Expiry month and year of the built-in test cards.
pub(crate) const TEST_CARD_EXPIRY: (i64, i64) = (12, 2034);

/// A tokenized test card. It belongs to one merchant account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PaymentMethod {
    pub(crate) id: String,
    pub(crate) serial: u64,
    pub(crate) created: i64,
    /// The [`TestCard::payment_method_id`] of the underlying test card.
    pub(crate) card: String,
    pub(crate) exp_month: i64,
    pub(crate) exp_year: i64,
    /// The customer that the card is attached to.
    pub(crate) customer: Option<String>,
}

/// Looks up a decline by its `decline_code`. Fault injection scripts name declines by this code.
pub(crate) fn find_decline(decline_code: &str) -> Option<Decline> {
    DECLINES.iter().find(|decline| decline.decline_code == decline_code).copied()
}

pub(crate) fn decline_codes() -> Vec<&'static str> {
    DECLINES.iter().map(|decline| decline.decline_code).collect()
}

const fn card_declined(decline_code: &'static str, message: &'static str) -> Decline {
    Decline { code: "card_declined", decline_code, message }
}

const GENERIC_DECLINE: Decline = card_declined("generic_decline", "Your card was declined.");
const INSUFFICIENT_FUNDS: Decline = card_declined("insufficient_funds", "Your card has insufficient funds.");
const LOST_CARD: Decline = card_declined("lost_card", "Your card was declined.");
const STOLEN_CARD: Decline = card_declined("stolen_card", "Your card was declined.");
const VELOCITY_EXCEEDED: Decline = card_declined(
    "card_velocity_exceeded",
    "Your card was declined for making repeated attempts too frequently or exceeding its amount limit.",
);
const FRAUDULENT: Decline = card_declined("fraudulent", "Your card was declined.");
const EXPIRED_CARD: Decline =
    Decline { code: "expired_card", decline_code: "expired_card", message: "Your card has expired." };
const INCORRECT_CVC: Decline = Decline {
    code: "incorrect_cvc",
    decline_code: "incorrect_cvc",
    message: "Your card's security code is incorrect.",
};
const PROCESSING_ERROR: Decline = Decline {
    code: "processing_error",
    decline_code: "processing_error",
    message: "An error occurred while processing your card. Try again in a little bit.",
};
const DO_NOT_HONOR: Decline = card_declined("do_not_honor", "Your card was declined.");
const LIVE_MODE_TEST_CARD: Decline = card_declined(
    "live_mode_test_card",
    "Your card was declined. Your request was in live mode, but used a known test card.",
);
const TEST_MODE_LIVE_CARD: Decline = card_declined(
    "test_mode_live_card",
    "Your card was declined. Your request was in test mode, but used a non test (live) card.",
);
/// The decline for an off-session payment with a card that requires authentication.
pub(crate) const AUTHENTICATION_REQUIRED: Decline = Decline {
    code: "authentication_required",
    decline_code: "authentication_required",
    message: "Your card was declined. This transaction requires authentication.",
};

const DECLINES: &[Decline] = &[
    GENERIC_DECLINE,
    INSUFFICIENT_FUNDS,
    LOST_CARD,
    STOLEN_CARD,
    VELOCITY_EXCEEDED,
    FRAUDULENT,
    EXPIRED_CARD,
    INCORRECT_CVC,
    PROCESSING_ERROR,
    DO_NOT_HONOR,
    AUTHENTICATION_REQUIRED,
    LIVE_MODE_TEST_CARD,
    TEST_MODE_LIVE_CARD,
];

const FRAUD_CHARGEBACK: DisputeGrounds<'static> = DisputeGrounds { reason: "fraudulent", is_inquiry: false };
const FRAUD_INQUIRY: DisputeGrounds<'static> = DisputeGrounds { reason: "fraudulent", is_inquiry: true };
const NOT_RECEIVED_CHARGEBACK: DisputeGrounds<'static> =
    DisputeGrounds { reason: "product_not_received", is_inquiry: false };

const fn card(
    payment_method_id: &'static str,
    number: &'static str,
    brand: &'static str,
    behavior: CardBehavior,
) -> TestCard {
    TestCard { payment_method_id, number, brand, behavior }
}

#[rustfmt::skip]
const CARDS: &[TestCard] = &[
    card("pm_card_visa", "4242424242424242", "visa", CardBehavior::Succeeds),
    card("pm_card_visa_debit", "4000056655665556", "visa", CardBehavior::Succeeds),
    card("pm_card_mastercard", "5555555555554444", "mastercard", CardBehavior::Succeeds),
    card("pm_card_mastercard_debit", "5200828282828210", "mastercard", CardBehavior::Succeeds),
    card("pm_card_amex", "378282246310005", "amex", CardBehavior::Succeeds),
    card("pm_card_discover", "6011111111111117", "discover", CardBehavior::Succeeds),
    card("pm_card_diners", "3056930009020004", "diners", CardBehavior::Succeeds),
    card("pm_card_jcb", "3566002020360505", "jcb", CardBehavior::Succeeds),
    card("pm_card_unionpay", "6200000000000005", "unionpay", CardBehavior::Succeeds),
    card("pm_card_visa_chargeDeclined", "4000000000000002", "visa", CardBehavior::Declines(GENERIC_DECLINE)),
    card("pm_card_chargeDeclined", "4000000000000002", "visa", CardBehavior::Declines(GENERIC_DECLINE)),
    card("pm_card_visa_chargeDeclinedInsufficientFunds", "4000000000009995", "visa", CardBehavior::Declines(INSUFFICIENT_FUNDS)),
    card("pm_card_chargeDeclinedInsufficientFunds", "4000000000009995", "visa", CardBehavior::Declines(INSUFFICIENT_FUNDS)),
    card("pm_card_visa_chargeDeclinedLostCard", "4000000000009987", "visa", CardBehavior::Declines(LOST_CARD)),
    card("pm_card_chargeDeclinedLostCard", "4000000000009987", "visa", CardBehavior::Declines(LOST_CARD)),
    card("pm_card_visa_chargeDeclinedStolenCard", "4000000000009979", "visa", CardBehavior::Declines(STOLEN_CARD)),
    card("pm_card_chargeDeclinedStolenCard", "4000000000009979", "visa", CardBehavior::Declines(STOLEN_CARD)),
    card("pm_card_chargeDeclinedExpiredCard", "4000000000000069", "visa", CardBehavior::Declines(EXPIRED_CARD)),
    card("pm_card_chargeDeclinedIncorrectCvc", "4000000000000127", "visa", CardBehavior::Declines(INCORRECT_CVC)),
    card("pm_card_chargeDeclinedProcessingError", "4000000000000119", "visa", CardBehavior::Declines(PROCESSING_ERROR)),
    card("pm_card_visa_chargeDeclinedVelocityLimitExceeded", "4000000000006975", "visa", CardBehavior::Declines(VELOCITY_EXCEEDED)),
    card("pm_card_chargeDeclinedVelocityLimitExceeded", "4000000000006975", "visa", CardBehavior::Declines(VELOCITY_EXCEEDED)),
    card("pm_card_chargeCustomerFail", "4000000000000341", "visa", CardBehavior::Declines(GENERIC_DECLINE)),
    card("pm_card_radarBlock", "4100000000000019", "visa", CardBehavior::Declines(FRAUDULENT)),
    card("pm_card_chargeDeclinedFraudulent", "4100000000000019", "visa", CardBehavior::Declines(FRAUDULENT)),
    card("pm_card_riskLevelElevated", "4000000000009235", "visa", CardBehavior::ElevatedRisk),
    card("pm_card_createIssuerFraudRecord", "4000000000005423", "visa", CardBehavior::ReportedAsFraud),
    card("pm_card_real", "4000123456789017", "visa", CardBehavior::Real),
    card("pm_card_authenticationRequired", "4000002760003184", "visa", CardBehavior::RequiresAuthentication),
    card("pm_card_authenticationRequiredOnSetup", "4000002500003155", "visa", CardBehavior::RequiresAuthentication),
    card("pm_card_authenticationRequiredChargeDeclinedInsufficientFunds", "4000008260003178", "visa", CardBehavior::DeclinesAfterAuthentication(INSUFFICIENT_FUNDS)),
    card("pm_card_threeDSecure2Required", "4000000000003220", "visa", CardBehavior::RequiresAuthentication),
    card("pm_card_threeDSecureRequired", "4000000000003063", "visa", CardBehavior::RequiresAuthentication),
    card("pm_card_threeDSecureRequiredChargeDeclined", "4000008400001629", "visa", CardBehavior::DeclinesAfterAuthentication(GENERIC_DECLINE)),
    card("pm_card_threeDSecureOptional", "4000000000003055", "visa", CardBehavior::AuthenticationOptional),
    card("pm_card_refundFail", "4000000000005126", "visa", CardBehavior::RefundsFail),
    card("pm_card_pendingRefund", "4000000000007726", "visa", CardBehavior::RefundsPending),
    card("pm_card_createDispute", "4000000000000259", "visa", CardBehavior::Disputed(&[FRAUD_CHARGEBACK])),
    card("pm_card_createDisputeProductNotReceived", "4000000000002685", "visa", CardBehavior::Disputed(&[NOT_RECEIVED_CHARGEBACK])),
    card("pm_card_createDisputeInquiry", "4000000000001976", "visa", CardBehavior::Disputed(&[FRAUD_INQUIRY])),
    card("pm_card_createMultipleDisputes", "4000000404000079", "visa", CardBehavior::Disputed(&[FRAUD_CHARGEBACK, NOT_RECEIVED_CHARGEBACK])),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cards_are_found_by_id_and_number_and_have_valid_checksums() {
        for card in CARDS {
            assert_eq!(TestCard::by_payment_method_id(card.payment_method_id), Some(card));
            assert!(
                TestCard::by_number(card.number).is_some_and(|found| found.behavior == card.behavior),
                "{}",
                card.payment_method_id
            );
            let sum: u32 = (card.number.bytes().rev().enumerate())
                .map(|(position, digit)| {
                    let digit = u32::from(digit - b'0') * (1 + u32::try_from(position % 2).expect("0 or 1"));
                    digit / 10 + digit % 10
                })
                .sum();
            assert_eq!(sum % 10, 0, "{}", card.number);
        }
    }

    #[test]
    fn every_card_decline_is_found_by_its_decline_code() {
        for card in CARDS {
            if let CardBehavior::Declines(decline) | CardBehavior::DeclinesAfterAuthentication(decline) =
                card.behavior
            {
                assert_eq!(find_decline(decline.decline_code), Some(decline), "{}", card.payment_method_id);
            }
        }
    }
}
