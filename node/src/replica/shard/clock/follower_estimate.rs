//! A follower's estimate of log time: the clock with which the leader timestamps log entries. The follower
//! polls the leader for samples. If the follower becomes leader, its clock continues from the estimate.
//!
//! The estimate extrapolates each sample to the present, and uses the latest result. Network delay makes
//! every sample lag, so the latest result is the most accurate. A less accurate sample would move log time
//! back on one failover and forward on the next. That forward jump would expire reservations early.
//!
//! The timestamps of log entries are not used as samples: an entry may have waited for an unknown time while
//! there was no quorum or this node was down.

use engine::{DurationMillis, UnixMillis};

use super::{ClockReading, LogTimeEstimate};
use crate::replica::shard::request::LeaderTerm;

/// Samples are grouped into windows of this length, and the estimate uses the current and the previous
/// window. The estimate expires after one window without samples. The leader's clock runs at most 0.1% fast
/// or slow, so it drifts by at most 20 ms over two windows.
const SAMPLE_WINDOW: DurationMillis = DurationMillis(10_000);

/// An estimate of the clock of the most recent known leader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderClockEstimate {
    leader_term: Option<LeaderTerm>,
    last_sample_ms: u64,
    /// The sample of the current window that extrapolates to the latest time.
    best_sample: Option<ClockSample>,
    previous_best_sample: Option<ClockSample>,
    window_start_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct ClockSample {
    log_time: UnixMillis,
    received_at_ms: u64,
}

impl ClockSample {
    fn extrapolate(self, boot_ms: u64) -> UnixMillis {
        self.log_time.after(DurationMillis(boot_ms.saturating_sub(self.received_at_ms)))
    }
}

impl LeaderClockEstimate {
    /// Records a log time reported by the leader of `leader_term`, or by this node as it steps down.
    pub(crate) fn record(&mut self, reading: ClockReading, leader_term: LeaderTerm, log_time: UnixMillis) {
        if self.leader_term.is_some_and(|current| leader_term < current) {
            return;
        }
        // Discard all samples after a long gap. The leader's clock may have run slow during the gap, so an
        // old sample could extrapolate to a later time than the new one and be chosen wrongly.
        let is_stale = reading.since_boot_ms.saturating_sub(self.last_sample_ms) > SAMPLE_WINDOW.0;
        if self.leader_term != Some(leader_term) || is_stale {
            *self = LeaderClockEstimate {
                leader_term: Some(leader_term),
                window_start_ms: reading.since_boot_ms,
                ..LeaderClockEstimate::default()
            };
        }
        if reading.since_boot_ms.saturating_sub(self.window_start_ms) > SAMPLE_WINDOW.0 {
            self.previous_best_sample = self.best_sample;
            self.best_sample = None;
            self.window_start_ms = reading.since_boot_ms;
        }
        self.last_sample_ms = reading.since_boot_ms;
        let sample = ClockSample { log_time, received_at_ms: reading.since_boot_ms };
        if self.best_sample.is_none_or(|best| best.extrapolate(reading.since_boot_ms) <= log_time) {
            self.best_sample = Some(sample);
        }
    }

    /// Returns whether the last sample is from `leader_term` and younger than `max_age`.
    pub(crate) fn is_fresh(
        &self,
        leader_term: LeaderTerm,
        reading: ClockReading,
        max_age: DurationMillis,
    ) -> bool {
        self.leader_term == Some(leader_term)
            && reading.since_boot_ms.saturating_sub(self.last_sample_ms) < max_age.0
    }

    /// Returns the estimated log time at `reading`, or `None` without a recent sample.
    pub(crate) fn now(&self, reading: ClockReading) -> Option<LogTimeEstimate> {
        let term = self.leader_term?.term;
        let age_ms = reading.since_boot_ms.saturating_sub(self.last_sample_ms);
        let candidates = self
            .best_sample
            .into_iter()
            .chain(self.previous_best_sample)
            .map(|sample| sample.extrapolate(reading.since_boot_ms));
        candidates
            .max()
            .filter(|_| age_ms <= SAMPLE_WINDOW.0)
            .map(|log_time| LogTimeEstimate { term, log_time })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_TERM: LeaderTerm = LeaderTerm { term: 1, node: 1 };
    const SECOND_TERM: LeaderTerm = LeaderTerm { term: 2, node: 2 };

    fn reading_at(since_boot_ms: u64) -> ClockReading {
        ClockReading { since_boot_ms, ..ClockReading::default() }
    }

    fn estimated_ms(estimate: &LeaderClockEstimate, boot_ms: u64) -> Option<u64> {
        estimate.now(reading_at(boot_ms)).map(|time| time.log_time.0)
    }

    #[test]
    fn estimate_expires_without_samples() {
        let mut estimate = LeaderClockEstimate::default();
        assert_eq!(estimated_ms(&estimate, 1), None);
        estimate.record(reading_at(10), FIRST_TERM, UnixMillis(5_000));
        assert_eq!(estimated_ms(&estimate, 1_010), Some(6_000));
        assert_eq!(estimated_ms(&estimate, 10_010), Some(15_000));
        assert_eq!(estimated_ms(&estimate, 10_011), None);
    }

    #[test]
    fn delayed_sample_is_ignored() {
        let mut estimate = LeaderClockEstimate::default();
        estimate.record(reading_at(10), FIRST_TERM, UnixMillis(5_000));
        estimate.record(reading_at(3_000), FIRST_TERM, UnixMillis(5_100));
        assert_eq!(estimated_ms(&estimate, 3_010), Some(8_000));
        estimate.record(reading_at(3_020), FIRST_TERM, UnixMillis(8_050));
        assert_eq!(estimated_ms(&estimate, 3_020), Some(8_050));
    }

    #[test]
    fn long_gap_discards_old_samples() {
        let mut estimate = LeaderClockEstimate::default();
        estimate.record(reading_at(10), FIRST_TERM, UnixMillis(5_000));
        let slow_leader_time = UnixMillis(5_000 + 3_600_000 - 3_600);
        estimate.record(reading_at(3_600_010), FIRST_TERM, slow_leader_time);
        assert_eq!(estimated_ms(&estimate, 3_600_010), Some(slow_leader_time.0));
    }

    #[test]
    fn estimate_follows_leader_of_latest_term() {
        let mut estimate = LeaderClockEstimate::default();
        estimate.record(reading_at(10), FIRST_TERM, UnixMillis(5_000));
        estimate.record(reading_at(20), SECOND_TERM, UnixMillis(4_000));
        estimate.record(reading_at(20), FIRST_TERM, UnixMillis(6_000));
        assert_eq!(
            estimate.now(reading_at(20)),
            Some(LogTimeEstimate { term: 2, log_time: UnixMillis(4_000) })
        );
    }

    #[test]
    fn estimate_tracks_slow_leader_clock() {
        let mut estimate = LeaderClockEstimate::default();
        let leader_time_ms = |boot_ms: u64| 5_000 + boot_ms - boot_ms / 1_000;
        for boot_ms in (0..600_000).step_by(1_000) {
            estimate.record(reading_at(boot_ms), FIRST_TERM, UnixMillis(leader_time_ms(boot_ms)));
            let error = estimated_ms(&estimate, boot_ms)
                .expect("sample was just recorded")
                .abs_diff(leader_time_ms(boot_ms));
            assert!(error <= 21, "{error} ms off after {boot_ms} ms");
        }
    }
}
