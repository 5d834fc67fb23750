//! Queue of payments waiting to start.

use std::collections::BTreeMap;
use std::time::Duration;

use super::endpoints::Place;
use super::promises::Promises;

/// How many seconds' worth of payments may start ahead of their first call. This keeps every permit in use
/// while the log records the starts.
const AHEAD_SECONDS: f64 = 2.0;

/// Payments waiting to start. The payment window runs from the start, so a payment starts only when its first
/// call is about to get a permit.
#[derive(Debug)]
pub(super) struct Beginners<W> {
    waiting: BTreeMap<Place, W>,
    begun: Promises,
}

impl<W> Beginners<W> {
    pub(super) fn new() -> Beginners<W> {
        Beginners { waiting: BTreeMap::new(), begun: Promises::default() }
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the number of started payments whose first call is not queued yet.
    pub(super) fn begun(&mut self, now: Duration) -> usize {
        self.begun.count(now)
    }

    pub(super) fn enqueue(&mut self, place: Place, waiter: W) {
        self.waiting.insert(place, waiter);
    }

    pub(super) fn leave(&mut self, place: Place) {
        self.waiting.remove(&place);
    }

    /// Records that the first call of a started payment was queued.
    pub(super) fn came(&mut self) {
        self.begun.came();
    }

    /// Returns the next waiter that may start at `now`, given `queued_creates` create calls that drain at
    /// `rate` per second.
    pub(super) fn turn(&mut self, now: Duration, calls: usize, rate: f64) -> Option<W> {
        let ahead = f64::from(u32::try_from(calls + self.begun.count(now)).unwrap_or(u32::MAX));
        if ahead >= (rate * AHEAD_SECONDS).max(1.0) {
            return None;
        }
        let (_, waiter) = self.waiting.pop_first()?;
        self.begun.promise(now);
        Some(waiter)
    }

    /// Returns when the oldest started payment stops being counted, which lets a waiting one start.
    pub(super) fn next_turn(&self) -> Option<Duration> {
        if self.waiting.is_empty() { None } else { self.begun.counts_until() }
    }
}
