//! Checks that the payment provider's charges match the cluster's orders once all payments have settled.
//!
//! - Every captured charge has an order or was fully refunded.
//! - Every order has one captured charge for its amount, or is cancelled with no net charge.
//! - Every order shows the refunds and the dispute of its charge.
//! - No authorization remains uncaptured.

use std::collections::HashMap;

use crate::ledger_intent::LedgerIntent;
use crate::order::Order;

/// Compares the provider's payment intents (`provider_intents`) with the orders, and describes each mismatch.
pub fn violations(provider_intents: &[LedgerIntent], orders: &[Order]) -> Vec<String> {
    let orders_by_payment_id: HashMap<&str, &Order> =
        orders.iter().map(|order| (order.payment_id.as_str(), order)).collect();
    let intents_by_id: HashMap<&str, &LedgerIntent> =
        provider_intents.iter().map(|intent| (intent.id.as_str(), intent)).collect();
    let mut violations = Vec::new();
    if orders_by_payment_id.len() != orders.len() {
        violations.push("charges and orders (I5): two orders share a charge".to_owned());
    }
    for intent in provider_intents {
        if intent.is_uncaptured() {
            violations.push(format!("charges and orders (I5): uncaptured authorization: {intent:?}"));
        }
        if intent.net_captured_amount() > 0 && !orders_by_payment_id.contains_key(intent.id.as_str()) {
            violations.push(format!("charges and orders (I5): charge without an order: {intent:?}"));
        }
    }
    for order in orders {
        let intent = intents_by_id.get(order.payment_id.as_str());
        if !intent.is_some_and(|intent| order_matches_intent(order, intent)) {
            violations.push(format!(
                "charges and orders (I5): order does not match its charge: {order:?}, {intent:?}"
            ));
        }
    }
    violations
}

fn order_matches_intent(order: &Order, intent: &LedgerIntent) -> bool {
    if order.status == "cancelled" {
        return order.capture_status == "failed"
            && order.reservation_id == intent.reservation_id
            && intent.net_captured_amount() == 0;
    }
    let expected_status = match order.refunded_amount {
        0 => "confirmed",
        refunded if refunded < order.captured_amount => "partially_refunded",
        _ => "refunded",
    };
    order.reservation_id == intent.reservation_id
        && (order.capture_status.as_str(), order.status.as_str()) == ("captured", expected_status)
        && (order.amount, order.captured_amount, order.refunded_amount)
            == (intent.amount, intent.captured_amount, intent.refunded_amount)
        && order
            .dispute
            .as_ref()
            .map_or(intent.disputes.is_empty(), |dispute| intent.disputes.contains(dispute))
}

#[cfg(test)]
mod tests {
    use simulator::IntentStatus::{Canceled, RequiresCapture, Succeeded};

    use super::*;
    use crate::ledger_intent::test_intent;

    fn order(reservation: &str, refunded_amount: i64, status: &str, capture_status: &str) -> Order {
        Order {
            id: format!("order-{reservation}"),
            reservation_id: reservation.to_owned(),
            payment_id: format!("pi-{reservation}"),
            amount: 10,
            captured_amount: 10,
            refunded_amount,
            quantity: 1,
            returned_quantity: 0,
            dispute: None,
            status: status.to_owned(),
            capture_status: capture_status.to_owned(),
            created_at: std::time::SystemTime::UNIX_EPOCH,
        }
    }

    #[test]
    fn detects_unmatched_charges_and_orders() {
        let (paid, confirmed) =
            ([test_intent("r", Succeeded, 10, 0)], [order("r", 0, "confirmed", "captured")]);
        let count_violations = |ledger: &[LedgerIntent], orders: &[Order]| violations(ledger, orders).len();
        assert_eq!(count_violations(&paid, &confirmed), 0);
        assert_eq!(count_violations(&[test_intent("r", Succeeded, 10, 10)], &[]), 0, "fully refunded");
        assert_eq!(count_violations(&[test_intent("q", Canceled, 0, 0)], &[]), 0);
        assert_eq!(count_violations(&paid, &[]), 1);
        assert_eq!(count_violations(&[], &confirmed), 1);
        assert_eq!(count_violations(&paid, &[order("r", 0, "confirmed", "pending")]), 1);
        assert_eq!(count_violations(&[test_intent("r", Succeeded, 9, 0)], &confirmed), 1, "different amount");
        assert_eq!(
            count_violations(&[test_intent("r", Succeeded, 10, 3)], &confirmed),
            1,
            "unrecorded refund"
        );
        assert_eq!(
            count_violations(&[test_intent("r", Succeeded, 10, 3)], &[order("r", 3, "refunded", "captured")]),
            1
        );
        assert_eq!(
            count_violations(&paid, &confirmed.clone().into_iter().chain(confirmed).collect::<Vec<_>>()),
            1
        );
        let cancelled = [order("r", 0, "cancelled", "failed")];
        assert_eq!(count_violations(&[test_intent("r", Canceled, 0, 0)], &cancelled), 0);
        assert_eq!(count_violations(&paid, &cancelled), 1, "cancelled order was charged");
        assert_eq!(
            count_violations(&[test_intent("q", RequiresCapture, 0, 0)], &[]),
            1,
            "uncaptured authorization"
        );
    }

    #[test]
    fn detects_unrecorded_changes_at_provider() {
        let count_violations = |intent: LedgerIntent, order: Order| violations(&[intent], &[order]).len();
        let (paid, confirmed) = (test_intent("r", Succeeded, 10, 0), order("r", 0, "confirmed", "captured"));
        let dispute = |status: &str| ("du".to_owned(), status.to_owned());
        let intent_with_lost_dispute = LedgerIntent { disputes: vec![dispute("lost")], ..paid.clone() };
        let disputed_order = |status: &str| Order { dispute: Some(dispute(status)), ..confirmed.clone() };
        assert_eq!(count_violations(intent_with_lost_dispute.clone(), disputed_order("lost")), 0);
        assert_eq!(
            count_violations(intent_with_lost_dispute.clone(), disputed_order("needs_response")),
            1,
            "outdated dispute"
        );
        assert_eq!(count_violations(intent_with_lost_dispute, confirmed.clone()), 1, "unrecorded dispute");
        assert_eq!(count_violations(paid, disputed_order("lost")), 1, "dispute of another order");
        assert_eq!(
            count_violations(test_intent("r", Succeeded, 9, 0), Order { captured_amount: 9, ..confirmed }),
            0
        );
    }
}
