//! Handles the outcomes of refund calls to the payment provider. There are two kinds of refund: an operator's
//! refund, and a compensation, which automatically returns funds that were captured without an order.

use engine::RefundId;
use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult};
use engine::types::text::ProviderRefundId;

use super::outcome_handler::{AlarmCause, OutcomeHandler, TaskDecision};
use super::progress::{FetchState, idempotency_keys_may_have_expired};
use super::sanitize;
use crate::client::{Intent, IntentStatus, Page, Refund, RefundState};

/// Sanity limit on the number of refunds of one intent.
const REFUNDS_MAX: usize = 1_000;
/// The provider's error code for an unknown intent. The likely cause is a wrong API key, so this error does
/// not mark the refund as failed.
pub(super) const RESOURCE_MISSING_CODE: &str = "resource_missing";
const ALREADY_REFUNDED_CODE: &str = "charge_already_refunded";
/// flashsale's own failure code: a compensating refund succeeded, but the intent's refunds still add up to
/// less than the captured amount.
const REFUND_INCOMPLETE_CODE: &str = "refund_incomplete";

/// Kind of refund that a task performs. `is_recorded` is whether the provider's refund id is already in the
/// replicated state.
enum RefundKind {
    Compensation { is_recorded: bool },
    Operator { id: RefundId, is_recorded: bool },
}

/// Handles a response that contains a refund.
pub(super) fn on_refund(handler: &mut OutcomeHandler<'_>, refund: &Refund) -> TaskDecision {
    let Some(kind) = refund_kind(handler) else {
        return handler.on_invalid_response("unexpected refund for this step");
    };
    let covers_full_price = refund.amount.is_none_or(|amount| amount >= handler.task.price.amount);
    match kind {
        RefundKind::Compensation { is_recorded }
            if refund.status == RefundState::Succeeded && !covers_full_price =>
        {
            on_partial_refund(handler, is_recorded, refund)
        }
        kind => report_refund(handler, &kind, refund),
    }
}

/// Handles a compensation refund that succeeded but is less than the price. The refund is recorded first. The
/// intent's other refunds are then listed, to learn whether the whole captured amount has been returned.
fn on_partial_refund(handler: &mut OutcomeHandler<'_>, is_recorded: bool, refund: &Refund) -> TaskDecision {
    if is_recheck(&handler.task.step) {
        return TaskDecision::PollLater;
    }
    if is_recorded {
        handler.progress.require_fetch();
        handler.progress.fetch_state = FetchState::ListRefunds;
        return TaskDecision::Continue;
    }
    match ProviderRefundId::new(&refund.id) {
        Ok(id) => TaskDecision::Report(vec![ProviderResult::CompensationCreated(id)]),
        Err(_) => handler.on_invalid_response("invalid refund id"),
    }
}

/// Reports the status of `refund` as the task's result, without checking the intent's other refunds.
fn report_refund(handler: &mut OutcomeHandler<'_>, kind: &RefundKind, refund: &Refund) -> TaskDecision {
    if let RefundState::Unknown(status) = &refund.status {
        handler.alarms.push(AlarmCause::UnknownStatus(status.clone()));
    }
    let Ok(id) = ProviderRefundId::new(&refund.id) else {
        return handler.on_invalid_response("invalid refund id");
    };
    let mut results = Vec::with_capacity(2);
    match kind {
        RefundKind::Compensation { is_recorded: false } => {
            results.push(ProviderResult::CompensationCreated(id))
        }
        RefundKind::Operator { id: refund_id, is_recorded: false } => {
            results.push(ProviderResult::RefundCreated(*refund_id, id))
        }
        _ => {}
    }
    results.extend(final_result(handler, kind, refund));
    if results.is_empty() { TaskDecision::PollLater } else { TaskDecision::Report(results) }
}

/// Returns the result to report if the refund has reached a final status.
fn final_result(
    handler: &mut OutcomeHandler<'_>,
    kind: &RefundKind,
    refund: &Refund,
) -> Option<ProviderResult> {
    match (&refund.status, kind) {
        (RefundState::Pending | RefundState::Unknown(_), _) => None,
        (RefundState::Succeeded, _) if is_recheck(&handler.task.step) => None,
        (RefundState::Succeeded, RefundKind::Compensation { .. }) => Some(ProviderResult::Compensated),
        (RefundState::Succeeded, RefundKind::Operator { id, .. }) => {
            Some(ProviderResult::RefundSucceeded(*id))
        }
        _ => {
            Some(on_refund_failed(handler, kind, refund.failure_reason.as_deref().unwrap_or("refund_failed")))
        }
    }
}

/// Returns whether this step only polls a succeeded refund, which the buyer's bank can still reject.
fn is_recheck(step: &PaymentTaskStep) -> bool {
    matches!(step, PaymentTaskStep::Recheck { .. })
}

/// Raises an alarm for a failed refund and returns the result to report.
fn on_refund_failed(handler: &mut OutcomeHandler<'_>, kind: &RefundKind, reason: &str) -> ProviderResult {
    handler.alarms.push(AlarmCause::RefundFailed(reason.to_owned()));
    match kind {
        RefundKind::Compensation { .. } => {
            ProviderResult::CompensationFailed(sanitize::sanitize_error_code(reason))
        }
        RefundKind::Operator { id, .. } => {
            ProviderResult::RefundFailed(*id, sanitize::sanitize_error_code(reason))
        }
    }
}

pub(super) fn on_refund_page(handler: &mut OutcomeHandler<'_>, page: Page<Refund>) -> TaskDecision {
    let has_more = page.has_more && !page.data.is_empty();
    handler.progress.listed_refunds.extend(page.data);
    if has_more && handler.progress.listed_refunds.len() < REFUNDS_MAX {
        return TaskDecision::Continue;
    }
    if has_more {
        return handler.on_invalid_response("more than a thousand refunds of one intent");
    }
    if matches!(handler.task.step, PaymentTaskStep::Sync { .. }) {
        handler.progress.fetch_state = FetchState::ListDisputes;
        return TaskDecision::Continue;
    }
    match refund_kind(handler) {
        Some(RefundKind::Compensation { is_recorded }) => check_compensation(handler, is_recorded),
        Some(RefundKind::Operator { id, .. }) => find_operator_refund(handler, id),
        None => handler.on_invalid_response("unexpected list of refunds for this step"),
    }
}

/// Continues a compensation once all refunds are listed. If any refund has succeeded or may still succeed,
/// fetches the intent, so that the refunds can be compared with the captured amount.
fn check_compensation(handler: &mut OutcomeHandler<'_>, is_recorded: bool) -> TaskDecision {
    if handler.progress.listed_refunds.iter().any(Refund::has_not_failed) {
        handler.progress.fetch_state = FetchState::GetIntent;
        return TaskDecision::Continue;
    }
    on_incomplete_compensation(handler, is_recorded)
}

/// Checks whether a compensation is complete: the refunds that have not failed must cover the amount that
/// `intent` captured. That amount may be less than the price after a partial capture in the provider's
/// dashboard.
pub(super) fn on_compensation_intent(handler: &mut OutcomeHandler<'_>, intent: &Intent) -> TaskDecision {
    let is_recorded = match (refund_kind(handler), &handler.task.step) {
        (
            Some(RefundKind::Compensation { is_recorded }),
            PaymentTaskStep::Compensate { intent: expected, .. },
        ) if **expected == *intent.id => is_recorded,
        _ => return handler.on_invalid_response("unexpected intent for this step"),
    };
    let received = intent.amount_received.filter(|_| intent.status == IntentStatus::Succeeded);
    let captured_amount = received.unwrap_or(handler.task.price.amount);
    let unfailed_refunds = || handler.progress.listed_refunds.iter().filter(|refund| refund.has_not_failed());
    let refunded_amount: u64 =
        unfailed_refunds().map(|refund| refund.amount.unwrap_or(0)).fold(0, u64::saturating_add);
    let refund_to_report =
        unfailed_refunds().min_by_key(|refund| refund.status == RefundState::Succeeded).cloned();
    match refund_to_report.filter(|_| refunded_amount >= captured_amount) {
        Some(refund) => {
            handler.progress.require_fetch();
            report_refund(handler, &RefundKind::Compensation { is_recorded }, &refund)
        }
        None => on_incomplete_compensation(handler, is_recorded),
    }
}

/// Handles a compensation whose refunds do not cover the captured amount. If a refund is recorded in the
/// replicated state, reports it as failed, which allows a new one. Otherwise creates a refund, after a
/// backoff that grows with the number of earlier refunds.
fn on_incomplete_compensation(handler: &mut OutcomeHandler<'_>, is_recorded: bool) -> TaskDecision {
    if is_recorded {
        return TaskDecision::Report(vec![on_refund_failed(
            handler,
            &RefundKind::Compensation { is_recorded },
            REFUND_INCOMPLETE_CODE,
        )]);
    }
    let earlier_refund_count = u32::try_from(handler.progress.listed_refunds.len()).unwrap_or(u32::MAX);
    handler.progress.failure_count = handler.progress.failure_count.max(earlier_refund_count);
    handler.progress.must_back_off |= earlier_refund_count > 0;
    handler.proceed_to_write()
}

/// Searches the listed refunds for the one that the operator requested.
fn find_operator_refund(handler: &mut OutcomeHandler<'_>, id: RefundId) -> TaskDecision {
    let id_text = id.to_string();
    let is_match = |refund: &&Refund| refund.metadata("refund") == Some(&id_text);
    if let Some(refund) = handler.progress.listed_refunds.iter().find(is_match).cloned() {
        return on_refund(handler, &refund);
    }
    let Some(refusal) = handler.progress.refusal.take() else { return on_refund_not_listed(handler, id) };
    if let Some(amount) = reduced_refund_amount(handler) {
        return TaskDecision::Report(vec![ProviderResult::RefundReduced(id, amount)]);
    }
    handler.alarms.push(AlarmCause::RefundFailed(refusal.code.to_string()));
    TaskDecision::Report(vec![ProviderResult::RefundFailed(id, refusal.code)])
}

/// Sends a refund that the provider neither lists nor has refused, unless that could pay it twice.
///
/// The provider can complete a request long after it has answered with a server error. Only the first idempotency key
/// protects against that, and only until it expires. An earlier leader may have got such an error without recording it.
fn on_refund_not_listed(handler: &mut OutcomeHandler<'_>, id: RefundId) -> TaskDecision {
    if matches!(handler.task.step, PaymentTaskStep::FindRefund { .. }) {
        return TaskDecision::PollLater;
    }

    let has_first_key = handler.progress.exhausted_key_count == 0
        && !idempotency_keys_may_have_expired(handler.task, handler.now);
    if has_first_key || may_use_new_key(handler.task) {
        return handler.proceed_to_write();
    }

    handler.alarms.push(AlarmCause::RefundUnknown(id));
    TaskDecision::Report(vec![ProviderResult::RefundUnknown(id)])
}

/// Returns whether two requests for the task's refund cannot pay the buyer more than they are owed.
///
/// The provider never refunds more than it captured, and a compensation is owed all of that. The order's other refunds
/// do not count, because one that fails makes room again.
fn may_use_new_key(task: &PaymentTask) -> bool {
    #[cfg(feature = "injected-bugs")]
    if engine::injected_bugs::is_active(engine::injected_bugs::Bug::RefundSentAgain) {
        return true;
    }

    match task.step {
        PaymentTaskStep::Compensate { .. } => true,
        PaymentTaskStep::Refund { amount, remainder_of, .. } => {
            amount > remainder_of.unwrap_or(task.price.amount) / 2
        }
        _ => false,
    }
}

/// Returns a smaller amount for a "refund all that remains" request, if the provider's refunds show that less
/// remains than the task expected.
fn reduced_refund_amount(handler: &OutcomeHandler<'_>) -> Option<u64> {
    let PaymentTaskStep::Refund { amount, remainder_of: Some(captured), .. } = handler.task.step else {
        return None;
    };
    let unfailed_refunds = handler.progress.listed_refunds.iter().filter(|refund| refund.has_not_failed());
    let remaining = unfailed_refunds.filter_map(|refund| refund.amount).fold(captured, u64::saturating_sub);
    (1..amount).contains(&remaining).then_some(remaining)
}

pub(super) fn on_fetch_refused(handler: &mut OutcomeHandler<'_>, code: &str) -> TaskDecision {
    let retry = handler.on_fetch_refused(code);
    leave_to_operator(handler, code).unwrap_or(retry)
}

/// Stops sending a refund if the provider has not known its payment for a day, as after a change of the account. Only
/// then can the refund be abandoned.
fn leave_to_operator(handler: &OutcomeHandler<'_>, code: &str) -> Option<TaskDecision> {
    let PaymentTaskStep::Refund { refund, provider_refund: None, .. } = handler.task.step else {
        return None;
    };

    (code == RESOURCE_MISSING_CODE && idempotency_keys_may_have_expired(handler.task, handler.now))
        .then(|| TaskDecision::Report(vec![ProviderResult::RefundUnknown(refund)]))
}

pub(super) fn on_refund_call_refused(handler: &mut OutcomeHandler<'_>, code: &str) -> TaskDecision {
    let is_recorded = match refund_kind(handler) {
        Some(RefundKind::Operator { .. }) if code != RESOURCE_MISSING_CODE => {
            return handler.fetch_after_refusal(code, true);
        }
        Some(RefundKind::Compensation { is_recorded } | RefundKind::Operator { is_recorded, .. }) => {
            is_recorded
        }
        None => return handler.on_invalid_response("unexpected refund for this step"),
    };
    if code != ALREADY_REFUNDED_CODE {
        handler.alarms.push(AlarmCause::Refused(code.to_owned()));
    }
    if !is_recorded {
        // The provider may replay this refusal for the same idempotency key, so switch to the next key if that is safe.
        // List the refunds first, to check that a refund is still needed.
        let new_key_count = u32::from(may_use_new_key(handler.task));
        handler.progress.exhausted_key_count =
            handler.progress.exhausted_key_count.saturating_add(new_key_count);
        handler.progress.require_fetch();
    }
    leave_to_operator(handler, code).unwrap_or(TaskDecision::Retry(None))
}

fn refund_kind(handler: &OutcomeHandler<'_>) -> Option<RefundKind> {
    match &handler.task.step {
        PaymentTaskStep::Compensate { provider_refund, .. } => {
            Some(RefundKind::Compensation { is_recorded: provider_refund.is_some() })
        }
        PaymentTaskStep::Refund { refund: refund_id, provider_refund, .. } => {
            Some(RefundKind::Operator { id: *refund_id, is_recorded: provider_refund.is_some() })
        }
        PaymentTaskStep::FindRefund { refund, .. } => {
            Some(RefundKind::Operator { id: *refund, is_recorded: false })
        }
        PaymentTaskStep::Recheck { refund: Some(refund_id), .. } => {
            Some(RefundKind::Operator { id: *refund_id, is_recorded: true })
        }
        PaymentTaskStep::Recheck { refund: None, .. } => Some(RefundKind::Compensation { is_recorded: true }),
        _ => None,
    }
}
