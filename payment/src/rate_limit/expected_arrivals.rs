//! Tracks payments that have passed one stage but not yet reached the next queue.

use std::collections::VecDeque;
use std::time::Duration;

/// How long a payment is counted if it neither arrives nor is released. By then, the log write between the
/// two stages has completed or its outcome is unknown to the proposer.
const ENTRY_TTL: Duration = Duration::from_secs(5);

/// Times at which payments passed a stage, oldest first. Without this record, every payment in a burst would
/// find the next queue empty.
#[derive(Debug, Default)]
pub(super) struct ExpectedArrivals(VecDeque<Duration>);

impl ExpectedArrivals {
    /// Records a payment that passed at `now`.
    pub(super) fn push(&mut self, now: Duration) {
        self.expire(now);
        self.0.push_back(now);
    }

    /// Records that a payment arrived or was abandoned. Always removes the oldest entry, which errs towards
    /// counting the others for longer.
    pub(super) fn pop(&mut self) {
        self.0.pop_front();
    }

    /// Returns the number of payments that are still expected.
    pub(super) fn count(&mut self, now: Duration) -> usize {
        self.expire(now);
        self.0.len()
    }

    /// Returns when the oldest entry expires.
    pub(super) fn next_expiry(&self) -> Option<Duration> {
        self.0.front().map(|passed_at| *passed_at + ENTRY_TTL)
    }

    fn expire(&mut self, now: Duration) {
        while self.0.front().is_some_and(|passed_at| *passed_at + ENTRY_TTL <= now) {
            self.0.pop_front();
        }
    }
}
