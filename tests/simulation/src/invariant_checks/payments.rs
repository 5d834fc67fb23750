//! Checks the payment provider's ledger. No reservation may be charged twice, and each order must show the
//! captured amount, refunds and dispute of its charge.

use std::collections::{BTreeMap, BTreeSet};

use engine::view::{CaptureStatus, OrderStatus, OrderView};
use engine::{Event, EventPayload, OrderId, RefundId, view};
use simulator::{AccountAudit, AuditedDispute, AuditedIntent, DisputeStatus, IntentStatus, LedgerAudit};

/// Tracks orders and pending refunds from the cluster's events, to compare them with the provider's ledger.
#[derive(Debug, Default)]
pub(crate) struct PaymentCheck {
    pub(super) orders: BTreeMap<OrderId, OrderView>,
    pending_refunds: BTreeSet<RefundId>,
    /// Whether the provider has forgotten its idempotency keys. The check for duplicate payment intents is
    /// then skipped, because it needs the keys' stored responses to tell whether a second intent was allowed.
    pub(crate) have_idempotency_keys_expired: bool,
}

impl PaymentCheck {
    pub(crate) fn on_events(&mut self, events: &[Event]) {
        for event in events {
            let order = match &event.payload {
                EventPayload::Order(order)
                | EventPayload::OrderCorrection(order)
                | EventPayload::SaleCancellation(order) => order,
                EventPayload::Dispute(dispute) => &dispute.order,
                EventPayload::Return(unit_return) => &unit_return.order,
                EventPayload::Refund(refund) => {
                    if refund.status == view::RefundStatus::Pending {
                        self.pending_refunds.insert(refund.id);
                    } else {
                        self.pending_refunds.remove(&refund.id);
                    }
                    continue;
                }
                _ => continue,
            };
            self.orders.insert(order.id, OrderView::clone(order));
        }
    }

    /// Compares the orders with `ledger`. Call this only after all payments have settled.
    pub(crate) fn violations(&self, ledger: &LedgerAudit) -> Vec<String> {
        let mut violations = duplicate_charges(ledger);
        let provider_paid_orders: Vec<&OrderView> =
            self.orders.values().filter(|order| order.capture != CaptureStatus::External).collect();
        let orders_by_payment_id: BTreeMap<&str, &OrderView> =
            provider_paid_orders.iter().map(|order| (payment_id(order), *order)).collect();
        if orders_by_payment_id.len() != provider_paid_orders.len() {
            violations.push("settlement (I5): two orders share one charge".to_owned());
        }
        for account in &ledger.accounts {
            violations
                .extend(account.totals.violations.iter().map(|violation| format!("provider: {violation}")));
        }
        if !self.have_idempotency_keys_expired {
            violations.extend(ledger.accounts.iter().flat_map(duplicate_intents));
        }
        for intent in intents(ledger) {
            if intent.status == IntentStatus::RequiresCapture {
                violations.push(format!(
                    "settlement (I5): authorization is still uncaptured after payments settled: {intent:?}"
                ));
            }
            // The order's totals would not reveal this, because the cluster records the second refund as one that
            // was made directly at the provider.
            if intent.refund_counts.values().any(|count| *count > 1) {
                violations.push(format!("single charge (I4): a refund was paid twice: {intent:?}"));
            }
            if net_amount(intent) > 0 && !orders_by_payment_id.contains_key(intent.id.as_str()) {
                violations.push(format!("settlement (I5): charge without an order: {intent:?}"));
            }
        }
        for order in provider_paid_orders {
            if order.extension.marks.is_refund_pending {
                violations
                    .push(format!("settlement (I5): order is still marked for a pending refund: {order:?}"));
            }
            let intent = intents(ledger).find(|intent| intent.id == payment_id(order));
            if !intent.is_some_and(|intent| order_matches_intent(order, intent)) {
                violations
                    .push(format!("settlement (I5): order does not match its charge: {order:?}, {intent:?}"));
            }
        }
        violations.extend(
            self.pending_refunds.iter().map(|id| format!("settlement (I5): refund {id} is still pending")),
        );
        violations
    }
}

/// Checks the charges that are captured and not fully refunded. Each must belong to a reservation, and no
/// reservation may have more than one.
pub(crate) fn duplicate_charges(ledger: &LedgerAudit) -> Vec<String> {
    let mut charged: BTreeMap<Option<&String>, Vec<&AuditedIntent>> = BTreeMap::new();
    for intent in intents(ledger).filter(|intent| net_amount(intent) > 0) {
        charged.entry(intent.metadata.get("reservation")).or_default().push(intent);
    }
    charged
        .into_iter()
        .filter(|(reservation, intents)| reservation.is_none() || intents.len() > 1)
        .map(|(reservation, intents)| {
            format!(
                "single charge (I4): duplicate or unattributed charges for reservation {reservation:?}: \
                 {intents:?}"
            )
        })
        .collect()
}

/// Returns whether the ledger has no uncaptured authorizations, no refunds whose status will change, and no
/// requests that the provider has yet to complete.
pub(crate) fn is_ledger_settled(ledger: &LedgerAudit) -> bool {
    let has_late_requests = ledger.accounts.iter().any(|account| account.totals.late_requests > 0);
    !has_late_requests
        && intents(ledger).all(|intent| {
            let has_open_refund = intent.refunds.iter().any(|refund| refund.changes_at.is_some());
            intent.status != IntentStatus::RequiresCapture && !has_open_refund
        })
}

fn intents(ledger: &LedgerAudit) -> impl Iterator<Item = &AuditedIntent> {
    ledger.accounts.iter().flat_map(|account| &account.intents)
}

/// Returns the amount that was captured and not refunded.
fn net_amount(intent: &AuditedIntent) -> i64 {
    intent.captured - intent.refunded
}

/// Reports payment attempts that created a second intent. A second intent is allowed only if the provider
/// stored a server error under the first idempotency key, because that key can then never succeed.
fn duplicate_intents(account: &AccountAudit) -> impl Iterator<Item = String> {
    let mut seen = BTreeSet::new();
    account.intents.iter().filter_map(move |intent| {
        let (reservation, attempt) = (intent.metadata.get("reservation")?, intent.metadata.get("try")?);
        let has_stored_error =
            || account.keys.iter().any(|key| key.status >= 500 && key.key.contains(reservation));
        (!seen.insert((reservation, attempt)) && !has_stored_error())
            .then(|| format!("settlement (I5): one payment attempt created a second intent: {intent:?}"))
    })
}

fn payment_id(order: &OrderView) -> &str {
    order.payment.as_deref().unwrap_or_default()
}

fn order_matches_intent(order: &OrderView, intent: &AuditedIntent) -> bool {
    let is_same_reservation = intent.metadata.get("reservation") == Some(&order.reservation.to_string());
    let (amount, refunded) = (order.price.amount - *order.uncaptured_amount, order.refunded_amount);
    if order.status == OrderStatus::Cancelled {
        return is_same_reservation && order.capture == CaptureStatus::Failed && net_amount(intent) == 0;
    }
    let expected_status = match refunded {
        0 => OrderStatus::Confirmed,
        refunded if refunded < amount => OrderStatus::PartiallyRefunded,
        // A refund of lines can use up the money and leave other units.
        _ if order.status == OrderStatus::PartiallyRefunded
            && order
                .lines()
                .iter()
                .zip(&*order.refunded_units)
                .any(|(line, &units)| units < line.quantity) =>
        {
            order.status
        }
        _ => OrderStatus::Refunded,
    };
    let is_equal = |order_amount: u64, intent_amount: i64| u64::try_from(intent_amount) == Ok(order_amount);
    is_same_reservation
        && (order.capture, order.status) == (CaptureStatus::Captured, expected_status)
        && is_equal(order.price.amount, intent.amount)
        && is_equal(amount, intent.captured)
        && is_equal(refunded, intent.refunded)
        && dispute_matches(order.dispute.as_deref(), &intent.disputes)
}

/// Returns whether `recorded` is the newest open dispute or, if none is open, the newest closed dispute.
fn dispute_matches(recorded: Option<&view::Dispute>, disputes: &[AuditedDispute]) -> bool {
    let newest_open = disputes.iter().rfind(|dispute| is_dispute_open(dispute));
    match (recorded, newest_open.or(disputes.last())) {
        (Some(recorded), Some(dispute)) => {
            (&*recorded.id, &*recorded.reason) == (&*dispute.id, &*dispute.reason)
                && serde_json::json!(dispute.status) == *recorded.status
                && u64::try_from(dispute.amount) == Ok(recorded.amount)
        }
        (recorded, dispute) => recorded.is_none() && dispute.is_none(),
    }
}

/// Returns whether the outcome of a dispute is still undecided.
pub(crate) fn is_dispute_open(dispute: &AuditedDispute) -> bool {
    !matches!(dispute.status, DisputeStatus::Won | DisputeStatus::Lost | DisputeStatus::WarningClosed)
}
