//! Live counters of a run, readable from other threads.

use std::sync::atomic::{AtomicI64, Ordering};

/// The progress of a run, as observed by its clients.
#[derive(Debug, Default)]
pub(crate) struct LoadProgress {
    /// Completed attempts.
    pub(crate) attempts: SharedCounter,
    pub(crate) refused: SharedCounter,
    pub(crate) granted: SharedCounter,
    /// Units in active holds, including those being paid for.
    pub(crate) held: SharedCounter,
    /// Units with a payment in progress.
    pub(crate) paying: SharedCounter,
    pub(crate) sold: SharedCounter,
    /// Arrivals so far, excluding buyers from the waitlist.
    pub(crate) arrived: SharedCounter,
    /// The longest delay of an arrival past its scheduled time, in milliseconds.
    pub(crate) lag_ms_max: SharedCounter,
}

/// A counter that one thread writes and others read.
#[derive(Debug, Default)]
pub(crate) struct SharedCounter(AtomicI64);

impl SharedCounter {
    pub(crate) fn add(&self, delta: i64) {
        self.0.fetch_add(delta, Ordering::Relaxed);
    }

    /// Sets the counter to `value` if that is greater.
    pub(crate) fn set_max(&self, value: i64) {
        self.0.fetch_max(value, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl LoadProgress {
    /// Returns the number of units that are neither held nor sold.
    pub(crate) fn available(&self, stock: u64) -> i64 {
        i64::try_from(stock).unwrap_or(i64::MAX) - self.held.get() - self.sold.get()
    }
}
