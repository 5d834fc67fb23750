//! Live counters of a run, readable from other threads.

use std::sync::atomic::{AtomicI64, Ordering};

/// The progress of a run, as observed by its clients.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Completed attempts.
    pub(crate) attempts: Count,
    pub(crate) refused: Count,
    pub(crate) granted: Count,
    /// Units in active holds, including those being paid for.
    pub(crate) held: Count,
    /// Units with a payment in progress.
    pub(crate) paying: Count,
    pub(crate) sold: Count,
    /// Arrivals so far, excluding buyers from the waitlist.
    pub(crate) arrived: Count,
    /// The longest delay of an arrival past its scheduled time, in milliseconds.
    pub(crate) late: Count,
}

/// A counter that one thread writes and others read.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicI64);

impl Count {
    pub(crate) fn add(&self, more: i64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    /// Sets the counter to `value` if that is greater.
    pub(crate) fn raise(&self, value: i64) {
        self.0.fetch_max(value, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Progress {
    /// Returns the number of units that are neither held nor sold.
    pub(crate) fn free(&self, stock: u64) -> i64 {
        i64::try_from(stock).unwrap_or(i64::MAX) - self.held.get() - self.sold.get()
    }
}
