//! Checks the provider's ledger: no reservation is charged twice (I4), and charges match orders (I5).

use std::collections::BTreeMap;

use engine::view::{CaptureStatus, OrderStatus, OrderView};
use engine::{Event, EventPayload, OrderId};
use simulator::{Audit, AuditedIntent, IntentStatus, RefundStatus};

/// The latest state of every order.
#[derive(Debug, Default)]
pub(crate) struct PaymentCheck {
    orders: BTreeMap<OrderId, OrderView>,
}

impl PaymentCheck {
    pub(crate) fn on_events(&mut self, events: &[Event]) {
        for event in events {
            if let EventPayload::Order(view) = &event.payload {
                self.orders.insert(view.id, (**view).clone());
            }
        }
    }

    /// Compares the orders with `ledger`. Call this only after all payments have settled.
    pub(crate) fn violations(&self, ledger: &Audit) -> Vec<String> {
        let mut violations = duplicate_charges(ledger);
        let paid: Vec<&OrderView> =
            self.orders.values().filter(|order| order.capture != CaptureStatus::External).collect();
        let by_payment: BTreeMap<&str, &OrderView> =
            paid.iter().map(|order| (payment_id(order), *order)).collect();
        if by_payment.len() != paid.len() {
            violations.push("settlement (I5): two orders share one charge".to_owned());
        }
        for account in &ledger.accounts {
            violations
                .extend(account.totals.violations.iter().map(|violation| format!("provider: {violation}")));
        }
        for intent in intents(ledger) {
            if intent.status == IntentStatus::RequiresCapture {
                violations.push(format!(
                    "settlement (I5): authorization is still uncaptured after payments settled: {intent:?}"
                ));
            }
            if net_amount(intent) > 0 && !by_payment.contains_key(intent.id.as_str()) {
                violations.push(format!("settlement (I5): charge without an order: {intent:?}"));
            }
        }
        for order in paid {
            let intent = intents(ledger).find(|intent| intent.id == payment_id(order));
            if !intent.is_some_and(|intent| order_matches_intent(order, intent)) {
                violations
                    .push(format!("settlement (I5): order does not match its charge: {order:?}, {intent:?}"));
            }
        }
        violations
    }
}

/// Checks that a reservation has at most one charge that is captured and not fully refunded, and every such
/// charge belongs to a reservation.
pub(crate) fn duplicate_charges(ledger: &Audit) -> Vec<String> {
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

/// Returns whether the ledger has no uncaptured authorizations and no pending refunds.
pub(crate) fn is_settled(ledger: &Audit) -> bool {
    intents(ledger).all(|intent| {
        let has_pending_refund = intent.refunds.iter().any(|refund| refund.status == RefundStatus::Pending);
        intent.status != IntentStatus::RequiresCapture && !has_pending_refund
    })
}

fn intents(ledger: &Audit) -> impl Iterator<Item = &AuditedIntent> {
    ledger.accounts.iter().flat_map(|account| &account.intents)
}

/// Returns the amount that was captured and not refunded.
fn net_amount(intent: &AuditedIntent) -> i64 {
    intent.captured - intent.refunded
}

fn payment_id(order: &OrderView) -> &str {
    order.payment.as_deref().unwrap_or_default()
}

fn order_matches_intent(order: &OrderView, intent: &AuditedIntent) -> bool {
    let is_same_reservation = intent.metadata.get("reservation") == Some(&order.reservation.to_string());
    let (amount, refunded) = (order.price.amount, order.refunded);
    if order.status == OrderStatus::Cancelled {
        return is_same_reservation && order.capture == CaptureStatus::Failed && net_amount(intent) == 0;
    }
    let expected = match refunded {
        0 => OrderStatus::Confirmed,
        refunded if refunded < amount => OrderStatus::PartiallyRefunded,
        _ => OrderStatus::Refunded,
    };
    let is_equal = |order_amount: u64, intent_amount: i64| u64::try_from(intent_amount) == Ok(order_amount);
    is_same_reservation
        && (order.capture, order.status) == (CaptureStatus::Captured, expected)
        && is_equal(amount, intent.captured)
        && is_equal(refunded, intent.refunded)
}
