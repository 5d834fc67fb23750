//! The phases of a payment. A metric reports how long payment provider operations have been pending, and uses
//! the phase as a label.

use engine::UnixMillis;
use engine::types::saga::{PaymentTask, PaymentTaskStep};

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
    pub(super) fn for_task(task: &PaymentTask) -> Option<PaymentPhase> {
        match task.step {
            PaymentTaskStep::Start => Some(PaymentPhase::Queue),
            PaymentTaskStep::Poll { .. } if task.deadline == UnixMillis::NEVER => None,
            PaymentTaskStep::Create { .. }
            | PaymentTaskStep::Confirm { .. }
            | PaymentTaskStep::Poll { .. } => Some(PaymentPhase::Authorize),
            PaymentTaskStep::Capture { .. } => Some(PaymentPhase::Capture),
            PaymentTaskStep::Cancel { .. } => Some(PaymentPhase::Cancel),
            PaymentTaskStep::Compensate { .. }
            | PaymentTaskStep::Refund { .. }
            | PaymentTaskStep::FindRefund { .. } => Some(PaymentPhase::Refund),
            PaymentTaskStep::Sync { .. } => Some(PaymentPhase::Sync),
            PaymentTaskStep::Recheck { .. } => None,
        }
    }
}
