//! Chooses the next step of a payment task, such as capturing or refunding a payment at the provider. The
//! choice depends on the task's progress and the current time.

use engine::UnixMillis;
use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult};
use engine::types::text::IntentId;

use super::progress::{FetchState, TaskProgress, idempotency_keys_may_have_expired};
use super::sanitize;
use crate::client::ProviderCall;

#[derive(Debug)]
pub(super) enum NextStep {
    /// Wait until the rate limiter allows a new payment to start.
    AwaitStart,
    /// Report a result that needs no provider call.
    Report(ProviderResult),
    /// Call the provider.
    Call(ProviderCall),
    /// Do nothing until the next poll.
    PollLater,
}

/// Returns the next step. `progress` selects which request is sent and which idempotency key it uses. It
/// never affects the body of a POST request, so a retry sends the same body.
pub(super) fn next_step(task: &PaymentTask, progress: &TaskProgress, now: UnixMillis) -> NextStep {
    let is_overdue = now >= task.deadline;
    let exhausted_key_count = progress.exhausted_key_count;

    match &task.step {
        // The shard abandons a payment at its deadline, so starting an overdue payment is pointless.
        PaymentTaskStep::Start if is_overdue => NextStep::PollLater,
        PaymentTaskStep::Start => NextStep::AwaitStart,
        // Reject the payment: the provider may have forgotten the idempotency key, so a retry could create a
        // second intent. Rejecting is safe, because no intent has been confirmed yet.
        PaymentTaskStep::Create { .. } if idempotency_keys_may_have_expired(task, now) => {
            NextStep::Report(ProviderResult::Rejected(sanitize::sanitize_error_code("try_too_old")))
        }
        PaymentTaskStep::Create { .. } if is_overdue => NextStep::PollLater,
        PaymentTaskStep::Create { method } => {
            NextStep::Call(ProviderCall::create_intent(task, method, exhausted_key_count))
        }
        // Never confirm past the deadline, but still fetch the result of an earlier confirmation.
        PaymentTaskStep::Confirm { intent, .. } if is_overdue || progress.must_fetch(task, now) => {
            fetch_intent(task, intent)
        }
        PaymentTaskStep::Confirm { intent, method, return_url } => NextStep::Call(
            ProviderCall::confirm_intent(task, intent, method, return_url.as_ref(), exhausted_key_count),
        ),
        PaymentTaskStep::Poll { intent } => fetch_intent(task, intent),
        PaymentTaskStep::Capture { intent, .. } | PaymentTaskStep::Cancel { intent }
            if progress.must_fetch(task, now) =>
        {
            fetch_intent(task, intent)
        }
        PaymentTaskStep::Capture { intent, order } => {
            NextStep::Call(ProviderCall::capture_intent(task, intent, *order, exhausted_key_count))
        }
        PaymentTaskStep::Cancel { intent } => {
            NextStep::Call(ProviderCall::cancel_intent(task, intent, exhausted_key_count))
        }
        PaymentTaskStep::Recheck { .. } if is_overdue => NextStep::PollLater,
        PaymentTaskStep::Compensate { intent, .. } if progress.fetch_state == FetchState::GetIntent => {
            fetch_intent(task, intent)
        }
        PaymentTaskStep::Compensate { intent, .. } if progress.fetch_state == FetchState::ListRefunds => {
            list_refunds(task, intent, progress)
        }
        PaymentTaskStep::Compensate { provider_refund: Some(provider_refund), .. }
        | PaymentTaskStep::Refund { provider_refund: Some(provider_refund), .. }
        | PaymentTaskStep::Recheck { provider_refund, .. } => {
            NextStep::Call(ProviderCall::get_refund(&task.account, provider_refund))
        }
        // `Compensate` refunds a captured payment that has no order. List the existing refunds first, because
        // their number is part of the new refund's idempotency key.
        PaymentTaskStep::Compensate { intent, provider_refund: None }
            if progress.fetch_state != FetchState::Fresh =>
        {
            list_refunds(task, intent, progress)
        }
        PaymentTaskStep::Compensate { intent, provider_refund: None } => {
            NextStep::Call(ProviderCall::create_compensating_refund(
                task,
                intent,
                progress.listed_refunds.len(),
                exhausted_key_count,
            ))
        }
        PaymentTaskStep::Refund { intent, provider_refund: None, .. } if progress.must_fetch(task, now) => {
            list_refunds(task, intent, progress)
        }
        PaymentTaskStep::Refund { refund, intent, amount, provider_refund: None, .. } => {
            NextStep::Call(ProviderCall::create_refund(task, *refund, intent, *amount, exhausted_key_count))
        }
        PaymentTaskStep::FindRefund { intent, .. } => list_refunds(task, intent, progress),
        PaymentTaskStep::Sync { intent, .. } => match progress.fetch_state {
            FetchState::ListRefunds => list_refunds(task, intent, progress),
            FetchState::GetReview => {
                NextStep::Call(ProviderCall::get_intent_with_review(&task.account, intent))
            }
            FetchState::ListFraudWarnings => {
                NextStep::Call(ProviderCall::list_early_fraud_warnings(&task.account, intent))
            }
            FetchState::ListDisputes => NextStep::Call(ProviderCall::list_disputes(&task.account, intent)),
            _ => fetch_intent(task, intent),
        },
    }
}

fn fetch_intent(task: &PaymentTask, intent: &IntentId) -> NextStep {
    NextStep::Call(ProviderCall::get_intent(&task.account, intent))
}

fn list_refunds(task: &PaymentTask, intent: &IntentId, progress: &TaskProgress) -> NextStep {
    let after = progress.listed_refunds.last().map(|refund| refund.id.as_str());
    NextStep::Call(ProviderCall::list_refunds(&task.account, intent, after))
}
