//! The clock of one leader term, from the election until it runs.

use engine::{DurationMillis, UnixMillis};

use super::{ClockReading, LogClock, NodeClockReport, offset_from_wall_clocks};

/// A leader's clock is anchored (given its start time) once it has the readings of a quorum and the time of the
/// newest log entry. They can arrive in either order.
#[derive(Default)]
pub(crate) struct TermClock {
    anchored: Option<LogClock>,
    /// Readings that wait for the time of the newest log entry.
    pending: Option<QuorumTimes>,
    drift: ClockDrift,
}

/// How the clocks differed when a quorum's were last read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockDrift {
    /// The difference between the earliest and latest wall clock.
    pub(crate) spread: DurationMillis,
    /// By how much log time is ahead of most wall clocks, or behind them if negative.
    pub(crate) offset_ms: i64,
}

struct QuorumTimes {
    received_at: ClockReading,
    times: Vec<NodeClockReport>,
}

impl TermClock {
    /// Returns the clock, if it is anchored.
    #[inline]
    pub(crate) fn get(&self) -> Option<&LogClock> {
        self.anchored.as_ref()
    }

    pub(crate) fn drift(&self) -> ClockDrift {
        self.drift
    }

    /// Moves an anchored clock forward to `time`, and returns its new reading.
    pub(crate) fn step_forward(&mut self, reading: ClockReading, time: UnixMillis) -> Option<UnixMillis> {
        let clock = self.anchored.as_mut()?;
        clock.step_forward(reading, time);
        self.drift.offset_ms = self.drift.offset_ms.max(0);
        Some(clock.now(reading))
    }

    /// Corrects an anchored clock. Otherwise keeps `times` for [`TermClock::try_anchor`].
    /// `times` is empty if no quorum responded.
    pub(crate) fn on_node_times(&mut self, reading: ClockReading, times: Vec<NodeClockReport>) {
        if let Some(clock) = &mut self.anchored {
            let spread = clock.slew_toward_median(reading, &times);
            self.drift =
                ClockDrift { spread, offset_ms: offset_from_wall_clocks(&times, clock.now(reading)) };
        } else if !times.is_empty() {
            self.pending = Some(QuorumTimes { received_at: reading, times });
        }
    }

    /// Anchors the clock if a quorum's readings are waiting, and returns its start time.
    pub(crate) fn try_anchor(
        &mut self,
        reading: ClockReading,
        last_entry_time: UnixMillis,
    ) -> Option<UnixMillis> {
        let QuorumTimes { received_at, times } = self.pending.take()?;
        debug_assert!(
            self.anchored.is_none(),
            "a running clock is not anchored again, so that log time never jumps by itself"
        );

        // The readings have aged while the term's first entry was committed. Without this, log time would lose that
        // much at every election.
        let elapsed = DurationMillis(reading.since_boot_ms.saturating_sub(received_at.since_boot_ms));
        let times: Vec<NodeClockReport> = times.into_iter().map(|time| time.after(elapsed)).collect();

        let clock = self.anchored.insert(LogClock::from_quorum_times(reading, last_entry_time, &times));
        let start = clock.now(reading);
        debug_assert!(start >= last_entry_time, "log time never goes back");
        Some(start)
    }
}
