//! Decision that follows a call outcome.

use std::time::Duration;

use engine::types::saga::ProviderResult;

/// A task's next action after a call.
#[derive(Debug, PartialEq)]
pub(super) enum Decision {
    /// Report these definite results, in order.
    Report(Vec<ProviderResult>),
    /// Run the next planned step immediately: a fetch, the next page, or the write.
    Continue,
    /// Retry with backoff, waiting at least this long.
    Retry(Option<Duration>),
    /// Poll later, because the object has not reached a final status.
    PollLater,
}
