//! Tracks the outage between killing the leader and the new leader's first response.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Requests sent within this time after the outage are still excluded from the latency statistics.
const RECOVERY_PERIOD: Duration = Duration::from_secs(1);

/// The timestamps of an outage, each set once when it is observed.
#[derive(Debug, Default)]
pub(crate) struct LeaderOutageTracker {
    killed_at: OnceLock<Instant>,
    /// When the killed process was seen to have exited. It cannot have served any request sent after this.
    exited_at: OnceLock<Instant>,
    recovered_at: OnceLock<Instant>,
}

impl LeaderOutageTracker {
    /// Records that the leader is about to be killed.
    pub(crate) fn record_kill(&self) {
        let _ = self.killed_at.set(Instant::now());
    }

    /// Records that the leader's process has exited.
    pub(crate) fn record_exit(&self) {
        let _ = self.exited_at.set(Instant::now());
    }

    /// Records that a request was granted or refused. `sent_at` is when it was last sent. The first such
    /// request that was sent after the leader exited ends the outage.
    pub(crate) fn record_response(&self, sent_at: Instant, now: Instant) {
        if self.recovered_at.get().is_none()
            && self.exited_at.get().is_some_and(|exited_at| sent_at > *exited_at)
        {
            let _ = self.recovered_at.set(now);
        }
    }

    /// Returns whether the leader was killed at or before `moment`.
    pub(crate) fn started_before(&self, moment: Instant) -> bool {
        self.killed_at.get().is_some_and(|killed_at| *killed_at <= moment)
    }

    /// Returns whether the leader has been killed.
    pub(crate) fn has_started(&self) -> bool {
        self.killed_at.get().is_some()
    }

    /// Returns whether the new leader has responded.
    pub(crate) fn is_over(&self) -> bool {
        self.recovered_at.get().is_some()
    }

    /// Returns whether a request overlapped the outage or the `RECOVERY_PERIOD` after it.
    pub(crate) fn overlaps(&self, sent_at: Instant, done_at: Instant) -> bool {
        let is_after_recovery_period =
            self.recovered_at.get().is_some_and(|recovered_at| sent_at > *recovered_at + RECOVERY_PERIOD);
        self.started_before(done_at) && !is_after_recovery_period
    }

    /// Returns the time from the kill until the new leader first granted or refused a request.
    pub(crate) fn duration(&self) -> Option<Duration> {
        Some(self.recovered_at.get()?.duration_since(*self.killed_at.get()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_requests_overlapping_outage() {
        let outage = LeaderOutageTracker::default();
        let before = Instant::now();
        assert!(!outage.overlaps(before, before));
        std::thread::sleep(Duration::from_millis(2));
        outage.record_kill();
        outage.record_exit();
        let after = Instant::now() + Duration::from_millis(1);
        outage.record_response(before, after);
        assert!(!outage.is_over(), "the old leader may have served a request sent before the kill");
        outage.record_response(after, after);
        assert!(outage.is_over());
        assert!(!outage.overlaps(before, before));
        assert!(outage.overlaps(before, after));
        assert!(outage.overlaps(after, after));
        assert!(!outage.overlaps(after + Duration::from_secs(2), after + Duration::from_secs(3)));
    }
}
