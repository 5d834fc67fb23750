//! Virtual time, in milliseconds since the start of the simulation.

use std::cell::Cell;
use std::rc::Rc;

/// Wall-clock time at the start of the simulation, in Unix milliseconds (2026-01-01).
pub(crate) const EPOCH_MS: u64 = 1_767_225_600_000;

/// The virtual clock. Clones share the same time.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimClock(Rc<Cell<u64>>);

impl SimClock {
    pub(crate) fn now(&self) -> u64 {
        self.0.get()
    }

    pub(crate) fn advance(&self) {
        self.0.set(self.0.get() + 1);
    }
}
