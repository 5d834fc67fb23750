//! Decision that follows a call outcome.

use std::time::Duration;

use engine::vocabulary::saga::Finding;

/// A task's next action after a call.
#[derive(Debug, PartialEq)]
pub(super) enum Ruling {
    /// Report these definite results, in order.
    Report(Vec<Finding>),
    /// Run the next planned step immediately: a fetch, the next page, or the write.
    GoOn,
    /// Retry with backoff, waiting at least this long.
    Again(Option<Duration>),
    /// Poll later, because the object has not reached a final status.
    Rest,
}
