//! Fires the simulator's timers, which expire authorizations, change the status of refunds and execute late requests.

use super::account::Timer;
use super::transaction::Transaction;
use crate::api::execute_late_request;
use crate::object::{EventObject, IntentStatus, RefundStatus};

/// Fires a timer that was set for `due_at_ms`. Does nothing if the authorization or refund is no longer due
/// at that time.
pub(crate) fn fire_timer(txn: &mut Transaction<'_>, due_at_ms: i64, timer: &Timer) {
    match timer {
        Timer::AuthorizationExpiry(intent_id)
            if txn.store.authorization_expiry_ms(intent_id) == Some(due_at_ms) =>
        {
            expire_authorization(txn, intent_id)
        }
        Timer::RefundTransition(refund_id) => transition_refund(txn, due_at_ms, refund_id),
        Timer::LateRequest(serial) => execute_late_request(txn, *serial),
        Timer::AuthorizationExpiry(_) => {}
    }
}

/// Expires the authorization and cancels the intent, as Stripe does.
fn expire_authorization(txn: &mut Transaction<'_>, intent_id: &str) {
    let Some(mut intent) = txn.store.intents.get(intent_id).cloned() else { return };
    if let Some(mut charge) = txn.store.latest_charge(&intent).cloned() {
        charge.expired = true;
        txn.put_charge(charge.clone());
        txn.emit_event("charge.expired", EventObject::Charge(Box::new(charge)));
    }
    intent.status = IntentStatus::Canceled;
    intent.canceled_at = Some(txn.now_secs());
    intent.cancellation_reason = Some("expired".to_owned());
    txn.put_intent(intent.clone());
    txn.emit_event("payment_intent.canceled", EventObject::Intent(Box::new(intent)));
}

/// Moves a pending refund to succeeded or failed, or a succeeded refund to failed.
fn transition_refund(txn: &mut Transaction<'_>, due_at_ms: i64, refund_id: &str) {
    let Some(mut refund) = txn.store.refunds.get(refund_id).cloned() else { return };
    let Some(transition) = refund.transition.filter(|transition| transition.at == due_at_ms) else { return };
    refund.transition = None;
    refund.status = transition.status;
    let has_failed = transition.status == RefundStatus::Failed;
    if has_failed {
        refund.failure_reason = Some("expired_or_canceled_card".to_owned());
        if let Some(mut charge) = txn.store.charges.get(&refund.charge).cloned() {
            charge.amount_refunded -= refund.amount;
            txn.put_charge(charge);
        }
    }
    txn.put_refund(refund.clone());
    let event_object = || EventObject::Refund(Box::new(refund.clone()));
    txn.emit_event("charge.refund.updated", event_object());
    txn.emit_event("refund.updated", event_object());
    if has_failed {
        txn.emit_event("refund.failed", event_object());
    }
}
