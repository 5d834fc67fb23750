//! Payment phases, used to label task age metrics.

use engine::LogTime;
use engine::vocabulary::saga::{Step, Task};

/// Phase of a payment that a task belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leg {
    /// Waiting for a permit to start.
    Queue,
    /// Authorizing funds on the card.
    Authorize,
    /// Capturing an order's funds.
    Capture,
    /// Releasing an authorization that is not needed.
    Cancel,
    /// Refunding captured funds.
    Refund,
}

impl Leg {
    /// All phases, in order.
    pub const ALL: [Leg; 5] = [Leg::Queue, Leg::Authorize, Leg::Capture, Leg::Cancel, Leg::Refund];

    /// Returns the metric label value.
    pub fn name(self) -> &'static str {
        match self {
            Leg::Queue => "queue",
            Leg::Authorize => "authorize",
            Leg::Capture => "capture",
            Leg::Cancel => "cancel",
            Leg::Refund => "refund",
        }
    }

    /// Returns the phase of `task`, or `None` if the task only rechecks finished work.
    pub(super) fn of(task: &Task) -> Option<Leg> {
        match task.step {
            Step::Begin => Some(Leg::Queue),
            Step::Watch { .. } if task.due == LogTime::NEVER => None,
            Step::Create { .. } | Step::Confirm { .. } | Step::Watch { .. } => Some(Leg::Authorize),
            Step::Capture { .. } => Some(Leg::Capture),
            Step::Cancel { .. } => Some(Leg::Cancel),
            Step::Compensate { .. } | Step::Refund { .. } => Some(Leg::Refund),
            Step::Recheck { .. } => None,
        }
    }
}
