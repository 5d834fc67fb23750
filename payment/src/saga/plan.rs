//! Chooses a task's next step from its progress and the current time.

use engine::LogTime;
use engine::vocabulary::saga::{Finding, Step, Task};
use engine::vocabulary::text::IntentId;

use super::course::{Course, Look, keys_are_old};
use super::word;
use crate::client::Call;

/// Next step of a task.
#[derive(Debug)]
pub(super) enum Next {
    /// Wait for a permit to start the payment.
    Begin,
    /// Report a result that needs no provider call.
    Report(Finding),
    /// Call the provider.
    Call(Call),
    /// Do nothing until the next poll.
    Rest,
}

/// Returns the next step. Requests are built from the task; `progress` only selects among those that the task
/// allows.
pub(super) fn next(task: &Task, course: &Course, now: LogTime) -> Next {
    let (late, spent) = (now >= task.due, course.spent);
    match &task.step {
        // Past the deadline, the state machine abandons the attempt, so starting it is pointless.
        Step::Begin if late => Next::Rest,
        Step::Begin => Next::Begin,
        // The key may have expired. Any intent created under it was never confirmed, so the attempt can be
        // rejected safely.
        Step::Create { .. } if keys_are_old(task, now) => {
            Next::Report(Finding::Rejected(word::code("try_too_old")))
        }
        Step::Create { .. } if late => Next::Rest,
        Step::Create { method } => Next::Call(Call::create(task, method, spent)),
        // Never confirm past the deadline, but still fetch the result of an earlier confirmation.
        Step::Confirm { intent, .. } if late || course.must_look(task, now) => look(task, intent),
        Step::Confirm { intent, method, return_url } => {
            Next::Call(Call::confirm(task, intent, method, return_url.as_ref(), spent))
        }
        Step::Watch { intent } => look(task, intent),
        Step::Capture { intent, .. } | Step::Cancel { intent } if course.must_look(task, now) => {
            look(task, intent)
        }
        Step::Capture { intent, order } => Next::Call(Call::capture(task, intent, *order, spent)),
        Step::Cancel { intent } => Next::Call(Call::cancel(task, intent, spent)),
        Step::Recheck { .. } if late => Next::Rest,
        Step::Compensate { intent, .. } if course.look == Look::Taken => look(task, intent),
        Step::Compensate { intent, .. } if course.look == Look::Refunds => list(task, intent, course),
        Step::Compensate { made: Some(made), .. }
        | Step::Refund { made: Some(made), .. }
        | Step::Recheck { made, .. } => Next::Call(Call::get_refund(&task.account, made)),
        // Always list first: a failed refund is followed by another, whose key depends on the number of
        // earlier refunds.
        Step::Compensate { intent, made: None } if course.look != Look::Done => list(task, intent, course),
        Step::Compensate { intent, made: None } => {
            Next::Call(Call::compensate(task, intent, course.refunds.len(), spent))
        }
        Step::Refund { intent, made: None, .. } if course.must_look(task, now) => list(task, intent, course),
        Step::Refund { refund, intent, amount, made: None } => {
            Next::Call(Call::refund(task, *refund, intent, *amount, spent))
        }
    }
}

fn look(task: &Task, intent: &IntentId) -> Next {
    Next::Call(Call::get_intent(&task.account, intent))
}

fn list(task: &Task, intent: &IntentId, course: &Course) -> Next {
    let after = course.refunds.last().map(|refund| refund.id.as_str());
    Next::Call(Call::list_refunds(&task.account, intent, after))
}
