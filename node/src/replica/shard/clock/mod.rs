//! The clock from which a shard's leader takes log time.
//!
//! Elapsed time comes from the monotonic clock, and a new leader continues from its predecessor's log time.
//! The leader corrects its clock by slewing (running slightly fast or slow) toward the lower median of a
//! quorum's wall clocks. One wrong wall clock therefore cannot shift the expiry of reservations.

pub(super) mod follower_estimate;
pub mod poller;
pub(crate) mod term_clock;

use bincode::{Decode, Encode};
use engine::{DurationMillis, UnixMillis};

/// A reading of this machine's monotonic and wall clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockReading {
    /// [`platform::micros_since_boot`] in milliseconds. Monotonic, and advances during suspend.
    pub since_boot_ms: u64,
    /// Wall clock in milliseconds since the Unix epoch. May jump.
    pub wall_ms: u64,
    /// The monotonic clock of `since_boot_ms` in microseconds, for latency measurements.
    pub since_boot_us: u64,
}

impl ClockReading {
    /// Reads both clocks. Costs two vDSO calls.
    pub fn now() -> ClockReading {
        #[cfg(feature = "simulation")]
        if let Some(host) = raft::simulation::current_host() {
            return ClockReading {
                since_boot_ms: host.ms_since_boot(),
                wall_ms: host.wall_clock_ms(),
                since_boot_us: micros_since_boot(),
            };
        }
        let since_boot_us = micros_since_boot();
        let wall_ms = u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX);
        ClockReading { since_boot_ms: since_boot_us / 1_000, wall_ms, since_boot_us }
    }
}

/// Returns the current [`ClockReading::since_boot_us`]. Costs one vDSO call.
pub(super) fn micros_since_boot() -> u64 {
    #[cfg(feature = "simulation")]
    if let Some(host) = raft::simulation::current_host() {
        return host.ms_since_boot() * 1_000;
    }
    platform::micros_since_boot()
}

/// The times that a node reports to its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeClockReport {
    /// The node's estimate of log time. A leader reads it from its own clock, and a follower derives it from
    /// a recent response of the leader. A new leader starts its clock from these estimates.
    pub estimate: Option<LogTimeEstimate>,
    /// The node's wall clock. The leader slews toward the nodes' wall clocks, and starts from them if no node
    /// knows log time. It does not slew toward `estimate`: estimates always lag slightly, so log time would
    /// fall further and further behind.
    pub wall: UnixMillis,
}

/// An estimate of log time in one leader term.
///
/// The greatest value is the best estimate. A later term wins. Within a term a later time wins, because
/// network delays can only make an estimate too early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct LogTimeEstimate {
    /// The leader's term.
    pub term: u64,
    /// Log time, possibly lagging slightly.
    pub log_time: UnixMillis,
}

impl NodeClockReport {
    /// Returns these times advanced by `duration`.
    pub fn after(self, duration: DurationMillis) -> NodeClockReport {
        let estimate = self
            .estimate
            .map(|estimate| LogTimeEstimate { log_time: estimate.log_time.after(duration), ..estimate });
        NodeClockReport { estimate, wall: self.wall.after(duration) }
    }

    /// Returns the estimated log time, falling back to the wall clock.
    pub fn log_time(self) -> UnixMillis {
        self.estimate.map_or(self.wall, |estimate| estimate.log_time)
    }
}

/// Maximum slew rate, which bounds how early or late a reservation can expire.
const SLEW_MAX_PPM: i64 = 1_000;
/// Period over which slewing removes an offset from the wall clocks, if [`SLEW_MAX_PPM`] allows it.
const CORRECTION_PERIOD_MS: i64 = 10_000;
/// Maximum plausible gap between log time and a wall clock. Beyond it, the wall clock is assumed to be wrong.
pub const WALL_CLOCK_GAP_MAX: DurationMillis = DurationMillis(5_000);

/// A leader's clock. It never goes back, and jumps only at an operator's request. Otherwise it is corrected by slewing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogClock {
    anchor_log_time: UnixMillis,
    anchored_at_boot_ms: u64,
    slew_ppm: i64,
}

impl LogClock {
    /// Creates a clock from the `times` reported by a quorum.
    ///
    /// The clock starts at the best [`LogTimeEstimate`], and never before `last_entry_time`. It starts at the
    /// lower median of the wall clocks instead if there is no estimate, or if that median is ahead of the
    /// estimate by at most [`WALL_CLOCK_GAP_MAX`]. One fast wall clock cannot move the start forward, because
    /// even with two clocks the lower median is the earlier one.
    ///
    /// `last_entry_time` must be the timestamp of the newest log entry, not merely of the last applied one,
    /// because it is also used to recognize wall clocks that are far behind.
    pub fn from_quorum_times(
        reading: ClockReading,
        last_entry_time: UnixMillis,
        times: &[NodeClockReport],
    ) -> LogClock {
        // Log time has reached at least `last_entry_time`, so raise an earlier estimate to that.
        let estimate = times
            .iter()
            .filter_map(|time| time.estimate)
            .max()
            .map(|estimate| estimate.log_time.max(last_entry_time));
        let wall = median_wall_clock(times, estimate.unwrap_or(last_entry_time));
        let wall_if_slightly_ahead = |estimate: UnixMillis| {
            wall.filter(|wall| *wall > estimate && wall.since(estimate) <= WALL_CLOCK_GAP_MAX)
        };
        let start = estimate.map(|estimate| wall_if_slightly_ahead(estimate).unwrap_or(estimate)).or(wall);
        let anchor_log_time = start.map_or(last_entry_time, |start| start.max(last_entry_time));
        LogClock { anchor_log_time, anchored_at_boot_ms: reading.since_boot_ms, slew_ppm: 0 }
    }

    pub fn now(&self, reading: ClockReading) -> UnixMillis {
        let elapsed_ms = reading.since_boot_ms.saturating_sub(self.anchored_at_boot_ms);
        // The product fits for 500 years.
        let slewed_ms =
            elapsed_ms.saturating_mul(1_000_000_u64.saturating_add_signed(self.slew_ppm)) / 1_000_000;
        self.anchor_log_time.after(DurationMillis(slewed_ms))
    }

    /// Returns the [`ClockReading::since_boot_ms`] at which the clock was created or last corrected.
    /// [`LogClock::now`] treats an earlier reading as if it were taken at that moment.
    pub(crate) fn anchored_at_boot_ms(&self) -> u64 {
        self.anchored_at_boot_ms
    }

    /// Jumps to `time`, unless the clock has passed it.
    pub(crate) fn step_forward(&mut self, reading: ClockReading, time: UnixMillis) {
        let anchor_log_time = self.now(reading).max(time);
        *self = LogClock { anchor_log_time, anchored_at_boot_ms: reading.since_boot_ms, slew_ppm: 0 };
    }

    /// Slews toward the lower median of the plausible wall clocks, by at most [`SLEW_MAX_PPM`]. Returns the
    /// difference between the earliest and latest wall clock.
    pub fn slew_toward_median(&mut self, reading: ClockReading, times: &[NodeClockReport]) -> DurationMillis {
        let now = self.now(reading);
        *self = LogClock { anchor_log_time: now, anchored_at_boot_ms: reading.since_boot_ms, slew_ppm: 0 };
        let wall_clocks = times.iter().map(|time| time.wall);
        let Some(median) = median_wall_clock(times, now) else { return DurationMillis(0) };
        let offset_ms = i128::from(median.0) - i128::from(now.0);
        let ideal_ppm = offset_ms * 1_000_000 / i128::from(CORRECTION_PERIOD_MS);
        let limit = i128::from(SLEW_MAX_PPM);
        self.slew_ppm = i64::try_from(ideal_ppm.clamp(-limit, limit)).expect("clamped to a small range");
        let latest_wall = wall_clocks.clone().max().unwrap_or_default();
        latest_wall.since(wall_clocks.min().unwrap_or_default())
    }
}

/// Returns the lower median of the wall clocks that are plausible given `log_time`.
///
/// A clock far behind log time is ignored. Otherwise it would hold log time back, and log time would jump
/// forward under the next leader. No clock is ignored if most are far behind, because then log time itself
/// must be ahead. That happens after several clocks were wrong at once.
fn median_wall_clock(times: &[NodeClockReport], log_time: UnixMillis) -> Option<UnixMillis> {
    let wall_clocks = times.iter().map(|time| time.wall);
    let is_behind = |wall: &UnixMillis| log_time.since(*wall) > WALL_CLOCK_GAP_MAX;
    if wall_clocks.clone().filter(is_behind).count() * 2 > times.len() {
        return lower_median(wall_clocks);
    }
    lower_median(wall_clocks.filter(|wall| !is_behind(wall)))
}

/// Returns by how many milliseconds `log_time` is ahead of most wall clocks, or behind them if negative. It is 0 unless
/// more than half of them are on the same side, so that one wrong clock of two never counts.
pub(crate) fn offset_from_wall_clocks(times: &[NodeClockReport], log_time: UnixMillis) -> i64 {
    let mut offsets =
        Vec::from_iter(times.iter().map(|time| log_time.0.wrapping_sub(time.wall.0).cast_signed()));
    offsets.sort_unstable();

    let Some(last) = offsets.len().checked_sub(1) else { return 0 };
    0.clamp(offsets[last / 2], offsets[offsets.len() / 2])
}

fn lower_median(times: impl Iterator<Item = UnixMillis>) -> Option<UnixMillis> {
    let mut sorted: Vec<UnixMillis> = times.collect();
    sorted.sort_unstable();
    sorted.get(sorted.len().saturating_sub(1) / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn reading_at(since_boot_ms: u64) -> ClockReading {
        ClockReading { since_boot_ms, ..ClockReading::default() }
    }

    fn wall_clock_only(wall: UnixMillis) -> NodeClockReport {
        NodeClockReport { estimate: None, wall }
    }

    fn with_estimate(term: u64, log_time: u64, wall: u64) -> NodeClockReport {
        NodeClockReport {
            estimate: Some(LogTimeEstimate { term, log_time: UnixMillis(log_time) }),
            wall: UnixMillis(wall),
        }
    }

    #[test]
    fn lagging_estimates_cause_no_drift() {
        let start = 1_000 * DAY_MS;
        let mut clock = LogClock::from_quorum_times(reading_at(0), UnixMillis(start), &[]);
        for boot_ms in (0..DAY_MS).step_by(5_000) {
            let now = clock.now(reading_at(boot_ms));
            let lagging = with_estimate(1, now.0 - 10, start + boot_ms);
            clock.slew_toward_median(
                reading_at(boot_ms),
                &[wall_clock_only(UnixMillis(start + boot_ms)), lagging, lagging],
            );
        }
        let error = clock.now(reading_at(DAY_MS)).0.abs_diff(start + DAY_MS);
        assert!(error < 20, "{error} ms off after a day");
    }

    #[test]
    fn single_wrong_wall_clock_is_ignored() {
        let correct = UnixMillis(1_000 * DAY_MS);
        for wrong in [correct.0 - DAY_MS, correct.0 + DAY_MS] {
            let times = [correct, UnixMillis(wrong), correct].map(wall_clock_only);
            let clock = LogClock::from_quorum_times(reading_at(5), UnixMillis(0), &times);
            assert_eq!(clock.now(reading_at(5)), correct);
        }
    }

    #[test]
    fn offset_needs_most_wall_clocks() {
        let offset = |walls: &[u64]| {
            let times = Vec::from_iter(walls.iter().map(|&wall| wall_clock_only(UnixMillis(wall))));
            offset_from_wall_clocks(&times, UnixMillis(1_000))
        };
        assert_eq!([offset(&[]), offset(&[400]), offset(&[1_500])], [0, 600, -500]);
        assert_eq!([offset(&[0, 1_000]), offset(&[1_000, 9_000]), offset(&[0, 9_000])], [0, 0, 0]);
        assert_eq!([offset(&[0, 900]), offset(&[1_100, 9_000])], [100, -100]);
        assert_eq!([offset(&[0, 1_000, 9_000]), offset(&[0, 3_000, 9_000])], [0, -2_000]);
    }

    #[test]
    fn clock_never_starts_before_newest_entry() {
        let clock = LogClock::from_quorum_times(
            reading_at(0),
            UnixMillis(50),
            &[UnixMillis(40), UnixMillis(90)].map(wall_clock_only),
        );
        assert_eq!(clock.now(reading_at(0)), UnixMillis(50));
        assert_eq!(clock.now(reading_at(7)), UnixMillis(57));
    }

    #[test]
    fn slewing_is_continuous_and_bounded() {
        let mut clock = LogClock::from_quorum_times(reading_at(0), UnixMillis(1_000_000), &[]);
        clock.slew_toward_median(reading_at(0), &[wall_clock_only(UnixMillis(1_000_000 + DAY_MS))]);
        assert_eq!(clock.now(reading_at(0)), UnixMillis(1_000_000));
        assert_eq!(clock.now(reading_at(100_000)), UnixMillis(1_100_100));
        let before = clock.now(reading_at(100_000));
        clock.slew_toward_median(reading_at(100_000), &[wall_clock_only(UnixMillis(0))]);
        assert_eq!(clock.now(reading_at(100_000)), before);
        assert_eq!(clock.now(reading_at(200_000)), before.after(DurationMillis(99_900)));
    }

    #[test]
    fn clock_starts_at_best_estimate_of_latest_term() {
        let day_ahead = 5_000 + DAY_MS;
        let times = [
            with_estimate(3, 9_000, 0),
            with_estimate(4, 5_000, day_ahead),
            with_estimate(4, 4_000, 4_500),
            wall_clock_only(UnixMillis(DAY_MS)),
        ];
        assert_eq!(
            LogClock::from_quorum_times(reading_at(0), UnixMillis(0), &times).now(reading_at(0)),
            UnixMillis(5_000)
        );
        assert_eq!(
            LogClock::from_quorum_times(reading_at(0), UnixMillis(5_001), &times).now(reading_at(0)),
            UnixMillis(5_001)
        );
    }

    #[test]
    fn wall_clocks_correct_only_small_lag() {
        let start_time = |times: &[NodeClockReport]| {
            LogClock::from_quorum_times(reading_at(0), UnixMillis(0), times).now(reading_at(0)).0
        };
        assert_eq!(start_time(&[with_estimate(4, 5_000, 9_000), wall_clock_only(UnixMillis(9_010))]), 9_000);
        assert_eq!(
            start_time(&[with_estimate(4, 5_000, 9_000), wall_clock_only(UnixMillis(4_000))]),
            5_000,
            "the earlier of two clocks counts"
        );
        assert_eq!(
            start_time(&[with_estimate(4, 5_000, DAY_MS), wall_clock_only(UnixMillis(DAY_MS))]),
            5_000,
            "an offset this large is not lag"
        );
    }

    /// The only estimate lags by six seconds, and the newest log entry by two.
    #[test]
    fn newest_entry_overrides_older_estimate() {
        let (newest_entry_time, now) = (UnixMillis(12_000), UnixMillis(14_000));
        let clock = LogClock::from_quorum_times(
            reading_at(0),
            newest_entry_time,
            &[with_estimate(4, 8_000, now.0), wall_clock_only(now)],
        );
        assert_eq!(clock.now(reading_at(0)), now);
    }

    #[test]
    fn start_time_ignores_wall_clock_far_behind() {
        let (newest_entry_time, now) = (UnixMillis(2 * DAY_MS), UnixMillis(2 * DAY_MS + 7_000));
        let start_time = |times: &[NodeClockReport]| {
            LogClock::from_quorum_times(reading_at(0), newest_entry_time, times).now(reading_at(0))
        };
        assert_eq!(
            start_time(&[wall_clock_only(UnixMillis(DAY_MS)), wall_clock_only(now)]),
            now,
            "the shard was only idle"
        );
        let stale_estimate = NodeClockReport {
            estimate: Some(LogTimeEstimate { term: 4, log_time: newest_entry_time }),
            wall: UnixMillis(DAY_MS),
        };
        assert_eq!(
            start_time(&[stale_estimate, wall_clock_only(UnixMillis(now.0 - 3_000))]),
            UnixMillis(now.0 - 3_000),
            "the estimate lagged"
        );
        let slightly_behind = UnixMillis(newest_entry_time.0 - WALL_CLOCK_GAP_MAX.0);
        assert_eq!(
            start_time(&[wall_clock_only(slightly_behind), wall_clock_only(now)]),
            newest_entry_time,
            "the earlier plausible clock counts"
        );
        let three_node_times = [UnixMillis(DAY_MS), now, UnixMillis(3 * DAY_MS)].map(wall_clock_only);
        assert_eq!(start_time(&three_node_times), now);
    }

    #[test]
    fn log_time_ahead_of_most_wall_clocks_keeps_advancing() {
        let newest_entry_time = UnixMillis(2 * DAY_MS);
        for times in [&[DAY_MS, DAY_MS][..], &[DAY_MS, DAY_MS, 3 * DAY_MS], &[DAY_MS]] {
            let times: Vec<NodeClockReport> =
                times.iter().map(|&time| wall_clock_only(UnixMillis(time))).collect();
            let mut clock = LogClock::from_quorum_times(reading_at(0), newest_entry_time, &times);
            assert_eq!(clock.now(reading_at(0)), newest_entry_time);
            clock.slew_toward_median(reading_at(0), &times);
            assert_eq!(
                clock.now(reading_at(1_000)),
                newest_entry_time.after(DurationMillis(999)),
                "the clock advances, slewed down"
            );
        }
    }

    #[test]
    fn slewing_ignores_wall_clock_far_behind() {
        let mut clock = LogClock::from_quorum_times(reading_at(0), UnixMillis(2 * DAY_MS), &[]);
        clock.slew_toward_median(
            reading_at(0),
            &[wall_clock_only(UnixMillis(DAY_MS)), wall_clock_only(UnixMillis(2 * DAY_MS))],
        );
        assert_eq!(clock.now(reading_at(100_000)), UnixMillis(2 * DAY_MS + 100_000));
    }
}
