//! A simulated buyer who pays through the payment provider, trying one card after another.

use engine::command::{AbandonPayment, Cancel, Pay};
use engine::saga::PaymentParams;
use engine::view::{ReservationStatus, ReservationView};
use engine::{
    BuyerId, Command, CommandResult, NextAction, OrderId, Query, ReservationId, ScopedIdempotencyKey,
    ShardId, ShardResponse,
};
use node::replica::shard::request::ShardOp;
use simulator::ChargeStatus;

use super::client::SimClient;
use super::hold_editor;
use crate::machine::ClientResult;
use crate::payment_provider::SimPaymentProvider;

/// Test cards and the percentage of payment attempts that use each.
const CARDS: [(&str, u64); 9] = [
    ("pm_card_visa", 44),
    ("pm_card_riskLevelElevated", 3),
    ("pm_card_createIssuerFraudRecord", 3),
    ("pm_card_visa_chargeDeclinedInsufficientFunds", 12),
    ("pm_card_authenticationRequired", 19),
    ("pm_card_threeDSecureRequiredChargeDeclined", 4),
    ("pm_card_refundFail", 6),
    ("pm_card_pendingRefund", 6),
    ("pm_card_createDispute", 3),
];
/// The cards whose charges cannot be refunded.
const UNREFUNDABLE_CARDS: [&str; 2] = ["pm_card_refundFail", "pm_card_createDispute"];
/// Maximum cards to try per reservation. It is one more than the engine's `PAYMENT_ATTEMPTS_MAX`, so that
/// buyers run into that limit.
const CARDS_MAX: u64 = 4;
/// Maximum number of polls for a payment's outcome.
const POLLS_MAX: u32 = 30;
/// Percentage of payments in which the buyer ignores an authentication challenge.
const IGNORE_CHALLENGE_PERCENT: u64 = 4;
/// Percentage of authentication challenges after which the buyer abandons the payment.
const ABANDON_PERCENT: u64 = 25;
/// Percentage of payments that the buyer tries to cancel while they are in progress.
const CANCEL_PERCENT: u64 = 6;

/// The payment flow of one buyer.
pub(super) struct Payer<'a> {
    pub(super) client: &'a SimClient,
    pub(super) provider: &'a SimPaymentProvider,
    pub(super) buyer: &'a BuyerId,
    pub(super) shard: ShardId,
}

impl Payer<'_> {
    pub(super) fn payment_params(&self) -> PaymentParams {
        let mut roll = self.client.rng.below(100);
        let card = CARDS.iter().find(|(_, percent)| {
            let is_chosen = roll < *percent;
            roll = roll.saturating_sub(*percent);
            is_chosen
        });
        let (method, _) = card.expect("card percentages sum to 100");
        let is_excluded = self.provider.plan.has_dashboard_captures && UNREFUNDABLE_CARDS.contains(method);
        let method = if is_excluded { "pm_card_visa" } else { method };
        PaymentParams {
            account: self.provider.account_of(self.buyer),
            options: Default::default(),
            method: method.parse().expect("valid payment method"),
            return_url: Some("http://127.0.0.1:9/back".parse().expect("valid return URL")),
        }
    }

    /// Pays for a held reservation, retrying with another card after a decline.
    pub(super) async fn pay(&self, hold: &ReservationView) {
        let reservation = hold.id;
        for attempt_number in 1..=CARDS_MAX {
            self.client.sleep_random_ms(0, 1_500).await;
            let pay = Pay {
                reservation,
                buyer: Some(self.buyer.clone()),
                order: OrderId::new(self.shard, self.client.unix_millis(), self.client.rng.next_u64()),
                params: self.payment_params(),
            };
            let scoped_key = ScopedIdempotencyKey {
                principal: self.buyer.to_string(),
                route: format!("POST /v1/reservations/{reservation}/payment"),
                key: format!("pay-{attempt_number}"),
            };
            let submit = || {
                self.client.submit(self.shard, Command::Pay(Box::new(pay.clone())), Some(scoped_key.clone()))
            };
            if !matches!(submit().await, Some(CommandResult::Done { .. }))
                || !self.poll_whether_declined(reservation).await
            {
                return;
            }
            if self.client.rng.percent_chance(30) {
                // Change the reservation's total, then resend the declined request. Its response must still
                // show the old total, while the next attempt must charge the new total.
                hold_editor::edit_hold(self.client, hold).await;
                submit().await;
            }
        }
    }

    /// Waits for the outcome of a started payment. Returns `true` if it was declined, so that the buyer may
    /// try another card.
    pub(super) async fn poll_whether_declined(&self, reservation: ReservationId) -> bool {
        let rng = &self.client.rng;
        let (mut is_done_authenticating, mut wants_cancel) =
            (rng.percent_chance(IGNORE_CHALLENGE_PERCENT), rng.percent_chance(CANCEL_PERCENT));
        for _ in 0..POLLS_MAX {
            self.client.sleep_random_ms(100, 900).await;
            if std::mem::take(&mut wants_cancel) {
                let cancel = Cancel { reservation, buyer: Some(self.buyer.clone()) };
                let op = ShardOp::Command(Command::Cancel(cancel), None);
                self.client.send(self.shard, &op).await;
            }
            let query = ShardOp::Query(Query::Reservation(reservation, Some(self.buyer.clone())));
            let result = self.client.send(self.shard, &query).await;
            let ClientResult::Answered(CommandResult::Done {
                response: ShardResponse::Reservation(view),
                ..
            }) = result
            else {
                continue;
            };
            match (view.status, &view.payment) {
                (ReservationStatus::Paid, _) => {
                    self.client.share_order(&view);
                    return false;
                }
                (ReservationStatus::Held, _) => return true,
                (ReservationStatus::Paying, Some(payment)) => {
                    if let Some(action) = payment.next_action.as_ref().filter(|_| !is_done_authenticating) {
                        is_done_authenticating =
                            self.on_challenge(reservation, payment.attempt, action).await;
                    }
                }
                (ReservationStatus::Paying, None) => {}
                _ => return false,
            }
        }
        false
    }

    /// Answers an authentication challenge (3-D Secure), abandons the payment, or does both. Returns `false`
    /// if the challenge must be answered again.
    async fn on_challenge(&self, reservation: ReservationId, attempt: u8, action: &NextAction) -> bool {
        let rng = &self.client.rng;
        if !rng.percent_chance(ABANDON_PERCENT) {
            return self.authenticate(reservation, attempt, action).await;
        }
        if rng.percent_chance(50) {
            // Authenticate first, which may authorize the payment. Abandoning must then cancel it.
            self.authenticate(reservation, attempt, action).await;
        }
        let abandon = AbandonPayment { reservation, buyer: Some(self.buyer.clone()) };
        let scoped_key = rng.percent_chance(50).then(|| ScopedIdempotencyKey {
            principal: self.buyer.to_string(),
            route: format!("DELETE /v1/reservations/{reservation}/payment"),
            key: format!("abandon-{attempt}"),
        });
        let result = self.client.submit(self.shard, Command::AbandonPayment(abandon), scoped_key).await;
        matches!(result, Some(CommandResult::Done { .. }))
    }

    /// Answers the challenge, sometimes after a delay that may pass the payment's deadline. Returns whether
    /// the provider responded.
    async fn authenticate(&self, reservation: ReservationId, attempt: u8, action: &NextAction) -> bool {
        let action: serde_json::Value = serde_json::from_str(action).expect("the provider's action is JSON");
        let Some(url) = action["redirect_to_url"]["url"].as_str() else { return true };
        if self.client.rng.percent_chance(50) {
            self.client.sleep_random_ms(0, 4_000).await;
        }
        let outcome = if self.client.rng.percent_chance(80) { "succeed" } else { "fail" };
        let status = self.provider.post(None, url, format!("outcome={outcome}")).await;

        // After a failure or a decline, a confirmation that takes effect late starts a second challenge, which this
        // buyer ignores.
        let is_final = !self.provider.plan.fault_script.contains("error_late") || self.is_authorized(url);
        if is_final && status.is_some_and(|status| status.is_success() || status.is_redirection()) {
            self.client.env.history.record_authentication(reservation, attempt);
        }
        status.is_some()
    }

    /// Returns whether the provider has authorized the payment whose challenge is at `url`.
    fn is_authorized(&self, url: &str) -> bool {
        let ledger = self.provider.ledger();
        let intents = ledger.accounts.iter().flat_map(|account| &account.intents);
        let mut charges =
            intents.filter(|intent| url.contains(&intent.id)).flat_map(|intent| &intent.charges);
        charges.any(|charge| charge.status == ChargeStatus::Succeeded)
    }
}
