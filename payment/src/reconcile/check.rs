//! Checks a single Stripe payment intent against flashsale's own (local) records. Amounts are in minor
//! currency units.

use engine::OrderId;
use engine::types::text::AccountName;

use super::difference::Difference;
use super::order_source::{CaptureState, PaidOrder};
use crate::client::{Intent, IntentStatus, Refund, RefundState};

/// Returns the differences between an order and its intent.
pub(super) fn check_paid_order(
    account: &AccountName,
    paid_order: &PaidOrder,
    intent: &Intent,
    refund_totals: RefundTotals,
) -> Vec<Difference> {
    match (paid_order.capture, &intent.status) {
        (CaptureState::Failed, _) => {
            let reservation = paid_order.reservation.to_string();
            let origin = IntentOrigin { reservation, order: Some(paid_order.order), is_unproven: false };
            check_intent_without_order(account, origin, intent).into_iter().collect()
        }
        (_, IntentStatus::Succeeded) => check_amount(paid_order, intent)
            .into_iter()
            .chain(check_refunds(paid_order, intent, refund_totals))
            .collect(),
        // The payment is authorized, and flashsale has yet to capture the funds.
        (CaptureState::Pending, IntentStatus::RequiresCapture) => Vec::new(),
        (_, status) => vec![missing_charge_difference(paid_order, Some(status.as_str().to_owned()))],
    }
}

/// What is known about an intent that has no valid order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IntentOrigin {
    /// Reservation that the intent was created for.
    pub(super) reservation: String,
    /// The order that was created for this intent, if that order was cancelled because the capture failed.
    pub(super) order: Option<OrderId>,
    /// Whether the intent may be another shop's.
    pub(super) is_unproven: bool,
}

/// Checks an intent that should have no captured or authorized funds, because its order is missing or
/// cancelled.
pub(super) fn check_intent_without_order(
    account: &AccountName,
    IntentOrigin { reservation, order, is_unproven }: IntentOrigin,
    intent: &Intent,
) -> Option<Difference> {
    let account = account.clone();
    let net_captured = net_captured(intent);
    let held = uncaptured_amount(intent);
    let intent = intent.id.clone();
    if net_captured > 0 {
        Some(Difference::CaptureWithoutOrder { account, intent, reservation, net_captured, is_unproven })
    } else if held > 0 {
        Some(Difference::AuthorizationWithoutOrder { account, intent, reservation, order, held, is_unproven })
    } else {
        None
    }
}

pub(super) fn missing_charge_difference(paid_order: &PaidOrder, status: Option<String>) -> Difference {
    Difference::MissingPayment { order: paid_order.order, intent: paid_order.intent.to_string(), status }
}

fn check_amount(paid_order: &PaidOrder, intent: &Intent) -> Option<Difference> {
    let currency = intent.currency.clone().unwrap_or_else(|| paid_order.paid_amount.currency.to_string());
    let expected = paid_order.paid_amount.to_string();
    let captured = format!("{} {currency}", gross_captured(intent));
    let order = paid_order.order;
    let intent = intent.id.clone();
    (expected != captured).then_some(Difference::WrongCapturedAmount { order, intent, expected, captured })
}

fn check_refunds(paid_order: &PaidOrder, intent: &Intent, refund_totals: RefundTotals) -> Option<Difference> {
    let order = paid_order.order;
    let intent = intent.id.clone();
    let expected = paid_order.refunded_amount;
    let refunded = refund_totals.total();
    (!refund_totals.is_consistent_with(expected)).then_some(Difference::WrongRefundAmount {
        order,
        intent,
        expected,
        refunded,
    })
}

/// Returns the captured amount, without subtracting refunds.
fn gross_captured(intent: &Intent) -> u64 {
    let is_captured = intent.status == IntentStatus::Succeeded;
    intent.amount_received.or(intent.amount.filter(|_| is_captured)).unwrap_or(0)
}

/// Returns the sum of succeeded and pending refunds, which the intent does not distinguish.
fn refunded_amount(intent: &Intent) -> u64 {
    intent.expanded_charge().and_then(|charge| charge.amount_refunded).unwrap_or(0)
}

/// Returns the amount that was captured and not refunded.
pub(super) fn net_captured(intent: &Intent) -> u64 {
    if intent.status == IntentStatus::Succeeded {
        gross_captured(intent).saturating_sub(refunded_amount(intent))
    } else {
        0
    }
}

/// Returns the amount that is authorized but not captured.
pub(super) fn uncaptured_amount(intent: &Intent) -> u64 {
    if intent.status == IntentStatus::RequiresCapture { intent.amount.unwrap_or(0) } else { 0 }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RefundTotals {
    /// Sum of refunds that succeeded at the provider.
    succeeded: u64,
    /// Sum of refunds that are pending at the provider or in the local records.
    pending: u64,
}

impl RefundTotals {
    /// Derives the totals from the intent alone, counting every refund as succeeded.
    pub(super) fn from_intent(intent: &Intent) -> RefundTotals {
        RefundTotals { succeeded: refunded_amount(intent), pending: 0 }
    }

    /// Adds `refund` to the totals, unless it failed or was cancelled.
    pub(super) fn with_refund(self, refund: &Refund, is_pending: bool) -> RefundTotals {
        let amount = refund.amount.filter(|_| refund.has_not_failed()).unwrap_or(0);
        match is_pending {
            true => RefundTotals { pending: self.pending.saturating_add(amount), ..self },
            false => RefundTotals { succeeded: self.succeeded.saturating_add(amount), ..self },
        }
    }

    fn total(self) -> u64 {
        self.succeeded.saturating_add(self.pending)
    }

    /// Returns whether the locally recorded amount `recorded_refund_amount` lies between the succeeded sum
    /// and the total.
    pub(super) fn is_consistent_with(self, recorded_refund_amount: u64) -> bool {
        (self.succeeded..=self.total()).contains(&recorded_refund_amount)
    }
}

/// Returns whether the provider reports the refund as pending. An unknown status counts as pending.
pub(super) fn is_pending(refund: &Refund) -> bool {
    matches!(refund.status, RefundState::Pending | RefundState::Unknown(_))
}
