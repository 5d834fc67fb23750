//! Timers: authorization expiry and scheduled refund status changes.

use super::step::Step;
use crate::object::event::Snapshot;
use crate::object::intent::IntentStatus;
use crate::object::refund::RefundStatus;

/// A scheduled change to an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Due {
    /// Expires the authorization of this intent.
    Hold(String),
    /// Applies the scheduled status change of this refund.
    Refund(String),
}

/// Fires a timer that was due at `at`. A stale timer has no effect.
pub(crate) fn settle(step: &mut Step<'_>, at: i64, due: &Due) {
    match due {
        Due::Hold(intent) if step.book.hold_ends(intent) == Some(at) => expire(step, intent),
        Due::Refund(refund) => meet_fate(step, at, refund),
        Due::Hold(_) => {}
    }
}

/// Expires the authorization and cancels the intent, as Stripe does.
fn expire(step: &mut Step<'_>, id: &str) {
    let Some(mut intent) = step.book.intents.get(id).cloned() else { return };
    let charge = intent.latest_charge.as_deref().and_then(|id| step.book.charges.get(id)).cloned();
    if let Some(mut charge) = charge {
        charge.expired = true;
        step.put_charge(charge.clone());
        step.emit("charge.expired", Snapshot::Charge(Box::new(charge)));
    }
    intent.status = IntentStatus::Canceled;
    intent.canceled_at = Some(step.seconds());
    intent.cancellation_reason = Some("expired".to_owned());
    step.put_intent(intent.clone());
    step.emit("payment_intent.canceled", Snapshot::Intent(Box::new(intent)));
}

/// Moves a pending refund to succeeded or failed, or a succeeded refund to failed.
fn meet_fate(step: &mut Step<'_>, at: i64, id: &str) {
    let Some(mut refund) = step.book.refunds.get(id).cloned() else { return };
    let Some(fate) = refund.fate.filter(|fate| fate.at == at) else { return };
    refund.fate = None;
    refund.status = fate.status;
    let failed = fate.status == RefundStatus::Failed;
    if failed {
        refund.failure_reason = Some("expired_or_canceled_card".to_owned());
        if let Some(mut charge) = step.book.charges.get(&refund.charge).cloned() {
            charge.amount_refunded -= refund.amount;
            step.put_charge(charge);
        }
    }
    step.put_refund(refund.clone());
    let snapshot = || Snapshot::Refund(Box::new(refund.clone()));
    step.emit("charge.refund.updated", snapshot());
    step.emit("refund.updated", snapshot());
    if failed {
        step.emit("refund.failed", snapshot());
    }
}
