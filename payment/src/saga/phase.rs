//! Payment phases. They are the label values of the metric that reports the age of pending tasks (provider
//! operations).

use engine::LogTime;
use engine::types::saga::{Task, TaskStep};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PaymentPhase {
    /// Waiting for the rate limiter to let the payment start.
    Queue,
    /// Authorizing funds on the card.
    Authorize,
    /// Capturing an order's funds.
    Capture,
    /// Releasing an authorization that is not needed.
    Cancel,
    /// Refunding captured funds.
    Refund,
    /// Reading an order's refunds and disputes from the provider.
    Sync,
}

impl PaymentPhase {
    pub const ALL: [PaymentPhase; 6] = [
        PaymentPhase::Queue,
        PaymentPhase::Authorize,
        PaymentPhase::Capture,
        PaymentPhase::Cancel,
        PaymentPhase::Refund,
        PaymentPhase::Sync,
    ];

    /// Returns the metric label value.
    pub fn name(self) -> &'static str {
        match self {
            PaymentPhase::Queue => "queue",
            PaymentPhase::Authorize => "authorize",
            PaymentPhase::Capture => "capture",
            PaymentPhase::Cancel => "cancel",
            PaymentPhase::Refund => "refund",
            PaymentPhase::Sync => "sync",
        }
    }

    /// Returns the phase of `task`, or `None` if the task only polls a finished payment or refund.
    pub(super) fn for_task(task: &Task) -> Option<PaymentPhase> {
        match task.step {
            TaskStep::Start => Some(PaymentPhase::Queue),
            TaskStep::Poll { .. } if task.due == LogTime::NEVER => None,
            TaskStep::Create { .. } | TaskStep::Confirm { .. } | TaskStep::Poll { .. } => {
                Some(PaymentPhase::Authorize)
            }
            TaskStep::Capture { .. } => Some(PaymentPhase::Capture),
            TaskStep::Cancel { .. } => Some(PaymentPhase::Cancel),
            TaskStep::Compensate { .. } | TaskStep::Refund { .. } => Some(PaymentPhase::Refund),
            TaskStep::Sync { .. } => Some(PaymentPhase::Sync),
            TaskStep::Recheck { .. } => None,
        }
    }
}
