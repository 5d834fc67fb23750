//! A node's single source of wall clock time, so that tests can offset it for the whole node.

#[cfg(feature = "clock-offset")]
mod offset;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the time since the Unix epoch, or zero if the clock is set before it. Costs one vDSO call.
pub fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    #[cfg(feature = "clock-offset")]
    let now = offset::apply(now);
    now
}
