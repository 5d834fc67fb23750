//! Chooses a payment task's next step from its progress and the current time. See [`TaskStep`] for the kinds
//! of task.

use engine::LogTime;
use engine::types::saga::{ProviderResult, Task, TaskStep};
use engine::types::text::IntentId;

use super::progress::{FetchState, TaskProgress, keys_may_have_expired};
use super::sanitize;
use crate::client::Call;

#[derive(Debug)]
pub(super) enum NextStep {
    /// Wait for a permit to start the payment.
    AwaitStart,
    /// Report a result that needs no provider call.
    Report(ProviderResult),
    /// Call the provider.
    Call(Call),
    /// Do nothing until the next poll.
    PollLater,
}

/// Returns the next step. Request bodies of writes depend only on `task`; `progress` selects which request to
/// send and which idempotency key it uses.
pub(super) fn next(task: &Task, progress: &TaskProgress, now: LogTime) -> NextStep {
    let (is_overdue, exhausted_keys) = (now >= task.due, progress.exhausted_keys);
    match &task.step {
        // The engine abandons a payment attempt at its deadline, so starting it now is pointless.
        TaskStep::Start if is_overdue => NextStep::PollLater,
        TaskStep::Start => NextStep::AwaitStart,
        // The idempotency key may have expired. Any intent created under it was never confirmed, so the
        // payment attempt can be rejected safely.
        TaskStep::Create { .. } if keys_may_have_expired(task, now) => {
            NextStep::Report(ProviderResult::Rejected(sanitize::decline_code("try_too_old")))
        }
        TaskStep::Create { .. } if is_overdue => NextStep::PollLater,
        TaskStep::Create { method } => NextStep::Call(Call::create(task, method, exhausted_keys)),
        // Never confirm past the deadline, but still fetch the result of an earlier confirmation.
        TaskStep::Confirm { intent, .. } if is_overdue || progress.must_fetch(task, now) => {
            fetch_intent(task, intent)
        }
        TaskStep::Confirm { intent, method, return_url } => {
            NextStep::Call(Call::confirm(task, intent, method, return_url.as_ref(), exhausted_keys))
        }
        TaskStep::Poll { intent } => fetch_intent(task, intent),
        TaskStep::Capture { intent, .. } | TaskStep::Cancel { intent } if progress.must_fetch(task, now) => {
            fetch_intent(task, intent)
        }
        TaskStep::Capture { intent, order } => {
            NextStep::Call(Call::capture(task, intent, *order, exhausted_keys))
        }
        TaskStep::Cancel { intent } => NextStep::Call(Call::cancel(task, intent, exhausted_keys)),
        TaskStep::Recheck { .. } if is_overdue => NextStep::PollLater,
        TaskStep::Compensate { intent, .. } if progress.fetch == FetchState::GetIntent => {
            fetch_intent(task, intent)
        }
        TaskStep::Compensate { intent, .. } if progress.fetch == FetchState::ListRefunds => {
            list_refunds(task, intent, progress)
        }
        TaskStep::Compensate { provider_refund: Some(provider_refund), .. }
        | TaskStep::Refund { provider_refund: Some(provider_refund), .. }
        | TaskStep::Recheck { provider_refund, .. } => {
            NextStep::Call(Call::get_refund(&task.account, provider_refund))
        }
        // Always list the refunds first, because the idempotency key of a new refund depends on how many
        // refunds exist.
        TaskStep::Compensate { intent, provider_refund: None } if progress.fetch != FetchState::Fresh => {
            list_refunds(task, intent, progress)
        }
        TaskStep::Compensate { intent, provider_refund: None } => {
            NextStep::Call(Call::compensate(task, intent, progress.refunds.len(), exhausted_keys))
        }
        TaskStep::Refund { intent, provider_refund: None, .. } if progress.must_fetch(task, now) => {
            list_refunds(task, intent, progress)
        }
        TaskStep::Refund { refund, intent, amount, provider_refund: None, .. } => {
            NextStep::Call(Call::refund(task, *refund, intent, *amount, exhausted_keys))
        }
        TaskStep::Sync { intent, .. } => match progress.fetch {
            FetchState::ListRefunds => list_refunds(task, intent, progress),
            FetchState::ListDisputes => NextStep::Call(Call::list_disputes(&task.account, intent)),
            _ => fetch_intent(task, intent),
        },
    }
}

fn fetch_intent(task: &Task, intent: &IntentId) -> NextStep {
    NextStep::Call(Call::get_intent(&task.account, intent))
}

fn list_refunds(task: &Task, intent: &IntentId, progress: &TaskProgress) -> NextStep {
    let after = progress.refunds.last().map(|refund| refund.id.as_str());
    NextStep::Call(Call::list_refunds(&task.account, intent, after))
}
