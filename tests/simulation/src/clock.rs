//! Virtual time, in milliseconds since the start of the simulation.

use std::cell::Cell;
use std::rc::Rc;

/// Wall-clock time at the start of the simulation, in Unix milliseconds (2026-01-01).
pub(crate) const START_UNIX_MS: u64 = 1_767_225_600_000;

/// The virtual clock. Clones share the same time.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimClock {
    now_ms: Rc<Cell<u64>>,
    /// The time added by [`SimClock::skip_wall_time`]. It counts towards `wall_ms` but not `now_ms`.
    skipped_ms: Rc<Cell<u64>>,
}

impl SimClock {
    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    pub(crate) fn advance_one_ms(&self) {
        self.now_ms.set(self.now_ms.get() + 1);
    }

    /// Returns the simulated wall-clock time in Unix milliseconds, without any node's clock skew.
    pub(crate) fn wall_ms(&self) -> u64 {
        START_UNIX_MS + self.skipped_ms.get() + self.now_ms()
    }

    /// Moves the wall-clock time forward. Log time follows only if all simulated nodes are stopped.
    pub(crate) fn skip_wall_time(&self, millis: u64) {
        self.skipped_ms.set(self.skipped_ms.get() + millis);
    }
}
