//! Reads an order's payment from the payment provider, to find what happened to it outside this server. It gets the
//! payment intent, then its review and early fraud warnings, its refunds, and finally its disputes.
//!
//! The key need not be allowed to read reviews and warnings. Without that, they are known only from their events.

use engine::limits::DISPUTES_PER_ORDER_MAX;
use engine::marks::PaymentMarks;
use engine::saga::{ObservedPayment, ObservedRefund, PaymentTaskStep, ProviderResult};
use engine::view::{self, RefundStatus};
use engine::{DisputeCode, UnixMillis};

use super::outcome_handler::{AlarmCause, OutcomeHandler, TaskDecision};
use super::progress::FetchState;
use super::sanitize;
use crate::client::{
    CallOutcome, Dispute, EarlyFraudWarning, Expandable, Intent, IntentStatus, Refund, RefundState,
    RetryReason,
};
use crate::webhook::review_hash;

/// Returns what an intent says about its payment. A review that is only an id counts as open, which the order ignores
/// if it knows better.
pub(super) fn marks_of(intent: &Intent) -> PaymentMarks {
    let mut marks = PaymentMarks { is_test_mode: intent.livemode == Some(false), ..PaymentMarks::default() };
    match &intent.review {
        Some(Expandable::Object(review)) if review.open => marks.open_review = Some(review_hash(&review.id)),
        Some(Expandable::Object(review)) => marks.closed_review = Some(review_hash(&review.id)),
        Some(Expandable::Other(id)) => marks.open_review = id.as_str().map(review_hash),
        None => {}
    }
    marks
}

pub(super) fn on_intent(handler: &mut OutcomeHandler<'_>, intent: &Intent) -> TaskDecision {
    let is_expected =
        matches!(&handler.task.step, PaymentTaskStep::Sync { intent: id, .. } if **id == *intent.id);
    if !is_expected || intent.status != IntentStatus::Succeeded {
        return handler.on_invalid_response("the intent of a captured order is not captured");
    }
    handler.progress.captured_amount = intent.amount_received.unwrap_or(handler.task.price.amount);
    handler.progress.is_disputed = intent.expanded_charge().and_then(|charge| charge.disputed) == Some(true);
    handler.progress.marks = marks_of(intent);

    let needs_review =
        handler.progress.marks.open_review.is_some() && handler.progress.fetch_state != FetchState::GetReview;
    handler.progress.fetch_state = if needs_review {
        FetchState::GetReview
    } else if intent.latest_charge.is_some() {
        FetchState::ListFraudWarnings
    } else {
        FetchState::ListRefunds
    };
    TaskDecision::Continue
}

/// Counts a warning that is no longer actionable too, because the refund that made it so can still fail.
pub(super) fn on_fraud_warnings(
    handler: &mut OutcomeHandler<'_>,
    warnings: &[EarlyFraudWarning],
) -> TaskDecision {
    handler.progress.marks.has_fraud_warning = !warnings.is_empty();
    handler.progress.fetch_state = FetchState::ListRefunds;
    TaskDecision::Continue
}

pub(super) fn is_optional_read_refused(handler: &OutcomeHandler<'_>, outcome: &CallOutcome) -> bool {
    let is_refused = match outcome {
        CallOutcome::Retry(retry) => retry.reason == RetryReason::Unauthorized(403),
        outcome => matches!(outcome, CallOutcome::Refused(_)),
    };
    is_refused
        && matches!(handler.progress.fetch_state, FetchState::GetReview | FetchState::ListFraudWarnings)
}

pub(super) fn skip_optional_read(handler: &mut OutcomeHandler<'_>) -> TaskDecision {
    handler.progress.fetch_state = match handler.progress.fetch_state {
        FetchState::GetReview => FetchState::ListFraudWarnings,
        _ => FetchState::ListRefunds,
    };
    TaskDecision::Continue
}

/// Handles the list of disputes, which is the last read. Reports the captured amount, refunds
/// and disputes to the order's shard.
pub(super) fn on_disputes(handler: &mut OutcomeHandler<'_>, disputes: &[Dispute]) -> TaskDecision {
    if disputes.len() > DISPUTES_PER_ORDER_MAX {
        handler.alarms.push(AlarmCause::TooManyDisputes(disputes.len()));
    }
    let refunds = handler.progress.listed_refunds.iter().rev().map(observed_refund).collect();
    let disputes = disputes.iter().rev().map(observed_dispute).collect();
    let (PaymentTaskStep::Sync { order, .. }, Some(refunds), Some(disputes)) =
        (&handler.task.step, refunds, disputes)
    else {
        return handler.on_invalid_response("invalid refund or dispute");
    };
    let payment = ObservedPayment {
        order: *order,
        captured_amount: handler.progress.captured_amount,
        refunds,
        disputes,
    };
    handler.progress.require_fetch();
    TaskDecision::Report(vec![ProviderResult::PaymentObserved(Box::new(payment))])
}

/// Handles an API key that lacks the permission to list disputes. If the charge is not disputed, the payment
/// is still reported, so that the merchant learns of any refund and does not ship a refunded order. If the
/// charge is disputed, the reads are retried until the key has the permission.
pub(super) fn on_disputes_forbidden(handler: &mut OutcomeHandler<'_>) -> TaskDecision {
    handler.alarms.push(AlarmCause::Misconfigured("the key may not read disputes"));
    if handler.progress.is_disputed {
        handler.progress.require_fetch();
        return TaskDecision::Retry(None);
    }
    on_disputes(handler, &[])
}

fn observed_refund(refund: &Refund) -> Option<ObservedRefund> {
    let status = match refund.status {
        RefundState::Succeeded => RefundStatus::Succeeded,
        RefundState::Failed | RefundState::Canceled => RefundStatus::Failed,
        RefundState::Pending | RefundState::Unknown(_) => RefundStatus::Pending,
    };
    let reason = refund.failure_reason.as_deref().unwrap_or("refund_failed");
    Some(ObservedRefund {
        id: refund.id.parse().ok()?,
        own_refund_id: refund.metadata("refund").and_then(|id| id.parse().ok()),
        amount: refund.amount?,
        status,
        error: (status == RefundStatus::Failed).then(|| sanitize::sanitize_error_code(reason)),
    })
}

fn observed_dispute(dispute: &Dispute) -> Option<view::Dispute> {
    let to_dispute_code = |text: &str| DisputeCode::new(&sanitize::sanitize_error_code(text)).ok();
    let to_unix_millis = |seconds: u64| UnixMillis(seconds.saturating_mul(1_000));
    let due_by = dispute.evidence_details.as_ref().and_then(|evidence| evidence.due_by);
    Some(view::Dispute {
        id: dispute.id.parse().ok()?,
        status: to_dispute_code(dispute.status_for_shop())?,
        reason: to_dispute_code(dispute.reason.as_deref().unwrap_or_default())?,
        amount: dispute.amount,
        evidence_due_by: due_by.filter(|&seconds| seconds > 0).map(to_unix_millis),
        created_at: to_unix_millis(dispute.created),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn dispute_that_a_refund_has_prevented_is_lost() {
        for (status, case_type, is_lost) in
            [("prevented", "resolution", true), ("prevented", "block", false), ("won", "chargeback", false)]
        {
            let dispute = json!({
                "id": "dp_1", "status": status, "reason": "fraudulent", "amount": 100, "created": 1,
                "payment_method_details": { "type": "card", "card": { "brand": "visa", "case_type": case_type } },
            });
            let observed = observed_dispute(&serde_json::from_value(dispute).expect("a dispute"));
            assert_eq!(
                observed.map(|it| (it.is_open(), it.is_lost())),
                Some((false, is_lost)),
                "{case_type}"
            );
        }
    }
}
