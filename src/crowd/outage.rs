//! Tracks the outage between killing the leader and the new leader's first response.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// How long after the new leader's first response latencies are still excluded.
const SETTLING: Duration = Duration::from_secs(1);

/// The timestamps of an outage, each set once when it is observed.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    killed: OnceLock<Instant>,
    /// When the process had exited. It cannot have served any request sent after this.
    gone: OnceLock<Instant>,
    answered: OnceLock<Instant>,
}

impl Outage {
    /// Records that the leader is about to be killed.
    pub(crate) fn kill(&self) {
        let _ = self.killed.set(Instant::now());
    }

    /// Records that the leader's process has exited.
    pub(crate) fn gone(&self) {
        let _ = self.gone.set(Instant::now());
    }

    /// Records a definite response to a request last sent at `sent_at`.
    pub(crate) fn saw_answer(&self, sent: Instant, now: Instant) {
        if self.answered.get().is_none() && self.gone.get().is_some_and(|gone| sent > *gone) {
            let _ = self.answered.set(now);
        }
    }

    /// Returns whether the leader was killed at or before `moment`.
    pub(crate) fn began_before(&self, moment: Instant) -> bool {
        self.killed.get().is_some_and(|killed| *killed <= moment)
    }

    /// Returns whether the leader has been killed.
    pub(crate) fn has_begun(&self) -> bool {
        self.killed.get().is_some()
    }

    /// Returns whether the new leader has responded.
    pub(crate) fn is_over(&self) -> bool {
        self.answered.get().is_some()
    }

    /// Returns whether an attempt overlapped the outage or the `WARM_UP` period after it.
    pub(crate) fn touches(&self, sent: Instant, done: Instant) -> bool {
        let settled = self.answered.get().is_some_and(|answered| sent > *answered + SETTLING);
        self.began_before(done) && !settled
    }

    /// Returns the time from the kill to the new leader's first definite response.
    pub(crate) fn length(&self) -> Option<Duration> {
        Some(self.answered.get()?.duration_since(*self.killed.get()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_that_touch_the_outage_are_told_from_the_others() {
        let outage = Outage::default();
        let before = Instant::now();
        assert!(!outage.touches(before, before));
        std::thread::sleep(Duration::from_millis(2));
        outage.kill();
        outage.gone();
        let after = Instant::now() + Duration::from_millis(1);
        outage.saw_answer(before, after);
        assert!(!outage.is_over(), "the old leader may have served a request sent before the kill");
        outage.saw_answer(after, after);
        assert!(outage.is_over());
        assert!(!outage.touches(before, before));
        assert!(outage.touches(before, after));
        assert!(outage.touches(after, after));
        assert!(!outage.touches(after + Duration::from_secs(2), after + Duration::from_secs(3)));
    }
}
