//! The clock of one leader term, from the election until it runs.

use engine::{DurationMillis, UnixMillis};

use super::{ClockReading, LogClock, NodeClockReport};

/// A leader's clock is anchored (given its start time) once it has the readings of a quorum and the time of the
/// newest log entry. They can arrive in either order.
#[derive(Default)]
pub(crate) struct TermClock {
    anchored: Option<LogClock>,
    /// Readings that wait for the time of the newest log entry.
    pending: Option<QuorumTimes>,
    /// The difference between the earliest and latest wall clock of the nodes, when they were last read.
    spread: DurationMillis,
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

    pub(crate) fn spread(&self) -> DurationMillis {
        self.spread
    }

    /// Corrects an anchored clock and returns the new spread. Otherwise keeps `times` for [`TermClock::try_anchor`].
    /// `times` is empty if no quorum responded.
    pub(crate) fn on_node_times(
        &mut self,
        reading: ClockReading,
        times: Vec<NodeClockReport>,
    ) -> Option<DurationMillis> {
        if let Some(clock) = &mut self.anchored {
            self.spread = clock.slew_toward_median(reading, &times);
            return Some(self.spread);
        }

        if !times.is_empty() {
            self.pending = Some(QuorumTimes { received_at: reading, times });
        }
        None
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
            "a running clock is only slewed, so that log time never jumps"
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
