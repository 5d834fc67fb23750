//! The leader's log clock and the time readings that nodes exchange.
//!
//! Elapsed time comes from the monotonic clock, and a new leader continues from its predecessor's log time.
//! Wall clocks count only through the lower median of a quorum, so one wrong wall clock cannot shift hold
//! expiry.

use bincode::{Decode, Encode};
use engine::{LogTime, Span};
use rustix::time::{ClockId, clock_gettime};

/// A reading of this machine's monotonic and wall clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// `CLOCK_BOOTTIME` in milliseconds. Monotonic, and advances during suspend.
    pub boot: u64,
    /// Wall clock in milliseconds since the Unix epoch. May jump.
    pub wall: u64,
    /// `CLOCK_BOOTTIME` in microseconds, for latency measurements.
    pub micros: u64,
}

impl Moment {
    /// Reads both clocks. Costs two vDSO calls.
    pub fn now() -> Moment {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::simulation::host() {
            return host.now();
        }
        let micros = micros();
        let wall = u64::try_from(wall_clock::now().as_millis()).unwrap_or(u64::MAX);
        Moment { boot: micros / 1_000, wall, micros }
    }
}

/// Returns the current [`ClockReading::boot_us`]. Costs one vDSO call.
pub(super) fn micros() -> u64 {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::host() {
        return host.now().micros;
    }
    let time = clock_gettime(ClockId::Boottime);
    u64::try_from(time.tv_sec).unwrap_or(0) * 1_000_000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000
}

/// The times that a node reports to its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NodeTime {
    /// Estimate of log time from the node's own term or a recent leader response. Anchors a new clock.
    pub led: Option<LedTime>,
    /// The node's wall clock. Used for steering, and as the anchor if no node knows log time. Estimates of
    /// log time always lag slightly, so steering toward them would drift without bound.
    pub wall: LogTime,
}

/// An estimate of log time in one leader term.
///
/// The greatest value is the best estimate: a later term wins, then a later time, because delays only make an
/// estimate too early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct LedTime {
    /// The leader's term.
    pub term: u64,
    /// Log time, possibly lagging slightly.
    pub log: LogTime,
}

impl NodeTime {
    /// Returns these times advanced by `duration`.
    pub fn after(self, span: Span) -> NodeTime {
        let led = self.led.map(|led| LedTime { log: led.log.after(span), ..led });
        NodeTime { led, wall: self.wall.after(span) }
    }

    /// Returns the estimated log time, falling back to the wall clock.
    pub fn log(self) -> LogTime {
        self.led.map_or(self.wall, |led| led.log)
    }
}

/// Maximum slew rate, which bounds how early or late a hold can expire.
const SLEW_MAX_PPM: i64 = 1_000;
/// Period over which an offset is corrected, subject to the slew limit.
const HORIZON_MS: i64 = 10_000;
/// Maximum plausible lag of a quorum's estimate behind the wall clocks, or of a wall clock behind log time.
/// Beyond this, the wall clocks are assumed to be wrong.
const LATE_MAX: Span = Span(5_000);

/// A leader's clock. It never goes back or jumps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogClock {
    anchor: LogTime,
    anchored_at: u64,
    slew_ppm: i64,
}

impl LogClock {
    /// Creates a clock from the `times` reported by a quorum.
    ///
    /// The clock starts at the best estimate of the latest term, or at the lower median of the wall clocks if
    /// there is no estimate, and never before `newest`. If that median is slightly ahead of the estimate, the
    /// estimate is assumed to lag and the median is used. One fast wall clock cannot cause this, because the
    /// earlier of two counts.
    ///
    /// `newest` must be the time of the newest log entry, not merely of the last applied one, because wall
    /// clocks are also validated against it.
    pub fn anchored(at: Moment, newest: LogTime, times: &[NodeTime]) -> LogClock {
        // An estimate earlier than the newest entry must be lagging.
        let led = times.iter().filter_map(|time| time.led).max().map(|led| led.log.max(newest));
        let wall = median_wall(times, led.unwrap_or(newest));
        let began_late = |led: LogTime| wall.filter(|wall| *wall > led && wall.since(led) <= LATE_MAX);
        let begin = led.map(|led| began_late(led).unwrap_or(led)).or(wall);
        let anchor = begin.map_or(newest, |begin| begin.max(newest));
        LogClock { anchor, anchored_at: at.boot, slew_ppm: 0 }
    }

    /// Returns the log time at `at`.
    pub fn now(&self, at: Moment) -> LogTime {
        let elapsed = at.boot.saturating_sub(self.anchored_at);
        let slewed = i128::from(elapsed) * i128::from(1_000_000 + self.slew_ppm) / 1_000_000;
        self.anchor.after(Span(u64::try_from(slewed).unwrap_or(0)))
    }

    /// Slews toward the lower median of the plausible wall clocks, by at most [`SLEW_MAX_PPM`]. Returns the
    /// spread of all wall clocks.
    pub fn steer(&mut self, at: Moment, times: &[NodeTime]) -> Span {
        let now = self.now(at);
        *self = LogClock { anchor: now, anchored_at: at.boot, slew_ppm: 0 };
        let walls = times.iter().map(|time| time.wall);
        let Some(median) = median_wall(times, now) else { return Span(0) };
        let difference = i128::from(median.0) - i128::from(now.0);
        let wanted = difference * 1_000_000 / i128::from(HORIZON_MS);
        let limit = i128::from(SLEW_MAX_PPM);
        self.slew_ppm = i64::try_from(wanted.clamp(-limit, limit)).expect("clamped to a small range");
        let newest = walls.clone().max().unwrap_or_default();
        newest.since(walls.min().unwrap_or_default())
    }
}

/// Returns the lower median of the wall clocks that are plausible given `log_time`.
///
/// Log time does not normally run ahead of a quorum's clocks, so a clock far behind it is ignored. Otherwise
/// it would stall log time, which would then jump under the next leader. If most clocks are far behind, log
/// time itself is ahead (several clocks were once wrong), and all clocks count.
fn median_wall(times: &[NodeTime], known: LogTime) -> Option<LogTime> {
    let walls = times.iter().map(|time| time.wall);
    let is_behind = |wall: &LogTime| known.since(*wall) > LATE_MAX;
    if walls.clone().filter(is_behind).count() * 2 > times.len() {
        return lower_median(walls);
    }
    lower_median(walls.filter(|wall| !is_behind(wall)))
}

fn lower_median(times: impl Iterator<Item = LogTime>) -> Option<LogTime> {
    let mut sorted: Vec<LogTime> = times.collect();
    sorted.sort_unstable();
    sorted.get(sorted.len().saturating_sub(1) / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    fn at(boot: u64) -> Moment {
        Moment { boot, ..Moment::default() }
    }

    fn wall(wall: LogTime) -> NodeTime {
        NodeTime { led: None, wall }
    }

    fn led(term: u64, log: u64, wall: u64) -> NodeTime {
        NodeTime { led: Some(LedTime { term, log: LogTime(log) }), wall: LogTime(wall) }
    }

    #[test]
    fn a_day_of_ticks_that_trail_does_not_slow_the_clock() {
        let start = 1_000 * DAY;
        let mut clock = LogClock::anchored(at(0), LogTime(start), &[]);
        for boot in (0..DAY).step_by(5_000) {
            let now = clock.now(at(boot));
            let trails = led(1, now.0 - 10, start + boot);
            clock.steer(at(boot), &[wall(LogTime(start + boot)), trails, trails]);
        }
        let off = clock.now(at(DAY)).0.abs_diff(start + DAY);
        assert!(off < 20, "{off} ms off after a day");
    }

    #[test]
    fn one_wall_clock_off_by_a_day_moves_nothing() {
        let good = LogTime(1_000 * DAY);
        for wrong in [good.0 - DAY, good.0 + DAY] {
            let times = [good, LogTime(wrong), good].map(wall);
            let clock = LogClock::anchored(at(5), LogTime(0), &times);
            assert_eq!(clock.now(at(5)), good);
        }
    }

    #[test]
    fn of_two_the_earlier_counts_and_the_log_is_never_contradicted() {
        let clock = LogClock::anchored(at(0), LogTime(50), &[LogTime(40), LogTime(90)].map(wall));
        assert_eq!(clock.now(at(0)), LogTime(50));
        assert_eq!(clock.now(at(7)), LogTime(57));
    }

    #[test]
    fn steering_neither_jumps_nor_exceeds_a_thousandth() {
        let mut clock = LogClock::anchored(at(0), LogTime(1_000_000), &[]);
        clock.steer(at(0), &[wall(LogTime(1_000_000 + DAY))]);
        assert_eq!(clock.now(at(0)), LogTime(1_000_000));
        assert_eq!(clock.now(at(100_000)), LogTime(1_100_100));
        let before = clock.now(at(100_000));
        clock.steer(at(100_000), &[wall(LogTime(0))]);
        assert_eq!(clock.now(at(100_000)), before);
        assert_eq!(clock.now(at(200_000)), before.after(Span(99_900)));
    }

    #[test]
    fn a_clock_goes_on_in_the_newest_leadership_by_who_knows_it_best() {
        let day_ahead = 5_000 + DAY;
        let times = [led(3, 9_000, 0), led(4, 5_000, day_ahead), led(4, 4_000, 4_500), wall(LogTime(DAY))];
        assert_eq!(LogClock::anchored(at(0), LogTime(0), &times).now(at(0)), LogTime(5_000));
        assert_eq!(LogClock::anchored(at(0), LogTime(5_001), &times).now(at(0)), LogTime(5_001));
    }

    #[test]
    fn what_came_late_is_made_good_by_the_wall_clocks_unless_somebody_has_set_them() {
        let begun = |times: &[NodeTime]| LogClock::anchored(at(0), LogTime(0), times).now(at(0)).0;
        assert_eq!(begun(&[led(4, 5_000, 9_000), wall(LogTime(9_010))]), 9_000);
        assert_eq!(
            begun(&[led(4, 5_000, 9_000), wall(LogTime(4_000))]),
            5_000,
            "the earlier of two clocks counts"
        );
        assert_eq!(
            begun(&[led(4, 5_000, DAY), wall(LogTime(DAY))]),
            5_000,
            "an offset this large is not lag"
        );
    }

    /// The only estimate lags by six seconds, and the newest log entry by two.
    #[test]
    fn what_the_log_knows_counts_beside_what_came_later_than_that() {
        let (newest, now) = (LogTime(12_000), LogTime(14_000));
        let clock = LogClock::anchored(at(0), newest, &[led(4, 8_000, now.0), wall(now)]);
        assert_eq!(clock.now(at(0)), now);
    }

    #[test]
    fn a_wall_clock_far_behind_the_log_is_wrong_and_not_the_earlier_of_two() {
        let (newest, now) = (LogTime(2 * DAY), LogTime(2 * DAY + 7_000));
        let begun = |times: &[NodeTime]| LogClock::anchored(at(0), newest, times).now(at(0));
        assert_eq!(begun(&[wall(LogTime(DAY)), wall(now)]), now, "the shard was only idle");
        let led_late = NodeTime { led: Some(LedTime { term: 4, log: newest }), wall: LogTime(DAY) };
        assert_eq!(
            begun(&[led_late, wall(LogTime(now.0 - 3_000))]),
            LogTime(now.0 - 3_000),
            "the estimate lagged"
        );
        let a_little = LogTime(newest.0 - LATE_MAX.0);
        assert_eq!(begun(&[wall(a_little), wall(now)]), newest, "the earlier plausible clock counts");
        let three = [LogTime(DAY), now, LogTime(3 * DAY)].map(wall);
        assert_eq!(begun(&three), now);
    }

    #[test]
    fn log_time_that_is_ahead_of_most_wall_clocks_goes_on() {
        let newest = LogTime(2 * DAY);
        for times in [&[DAY, DAY][..], &[DAY, DAY, 3 * DAY], &[DAY]] {
            let times: Vec<NodeTime> = times.iter().map(|&time| wall(LogTime(time))).collect();
            let mut clock = LogClock::anchored(at(0), newest, &times);
            assert_eq!(clock.now(at(0)), newest);
            clock.steer(at(0), &times);
            assert_eq!(clock.now(at(1_000)), newest.after(Span(999)), "the clock advances, slewed down");
        }
    }

    #[test]
    fn of_two_a_clock_is_not_steered_by_the_one_that_is_far_behind() {
        let mut clock = LogClock::anchored(at(0), LogTime(2 * DAY), &[]);
        clock.steer(at(0), &[wall(LogTime(DAY)), wall(LogTime(2 * DAY))]);
        assert_eq!(clock.now(at(100_000)), LogTime(2 * DAY + 100_000));
    }
}
