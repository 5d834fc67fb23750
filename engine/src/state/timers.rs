//! Timers for hold and payment deadlines, and for the retention of final reservations.
//!
//! A reservation has at most one timer: its deadline while it is live, then its retention. Log time is
//! monotonic and the retention period is constant, so retained reservations expire in insertion order and a
//! list is enough.

use std::collections::BTreeMap;

use super::chain::Chain;
use super::{Broken, NONE, Slot};
use crate::vocabulary::time::LogTime;

/// The reservations with the same deadline.
struct Bucket {
    first: Slot,
    count: u32,
}

/// A shard's reservation timers. Updates are O(1), plus a search among the distinct deadlines.
pub(crate) struct Timers {
    chain: Chain,
    ends: BTreeMap<LogTime, Bucket>,
    retained: Slot,
}

impl Default for Timers {
    fn default() -> Timers {
        Timers { chain: Chain::default(), ends: BTreeMap::new(), retained: NONE }
    }
}

impl Timers {
    /// Sets a live reservation's timer to `at`.
    pub(crate) fn arm(&mut self, at: LogTime, slot: Slot) {
        // Fast path: holds on one product have the same duration, so most share the latest deadline.
        let mut last = self.ends.last_entry().filter(|last| *last.key() == at);
        let bucket = match &mut last {
            Some(last) => last.get_mut(),
            None => self.ends.entry(at).or_insert(Bucket { first: NONE, count: 0 }),
        };
        self.chain.push(&mut bucket.first, slot);
        bucket.count += 1;
    }

    /// Removes a timer set by [`Timers::arm`].
    pub(crate) fn disarm(&mut self, at: LogTime, slot: Slot) {
        let Some(bucket) = self.ends.get_mut(&at) else { return };
        if !self.chain.contains(slot) {
            return;
        }
        self.chain.remove(&mut bucket.first, slot);
        bucket.count = bucket.count.saturating_sub(1);
        if bucket.first == NONE {
            self.ends.remove(&at);
        }
    }

    /// Checks that the reservation has a timer at `at`, as far as that is possible without scanning the list.
    pub(crate) fn check(&self, at: LogTime, slot: Slot) -> Result<(), Broken> {
        let armed = self.chain.contains(slot) && self.ends.contains_key(&at);
        if armed { Ok(()) } else { Err(Broken) }
    }

    pub(crate) fn warm(&self, slot: Slot) {
        self.chain.warm(slot);
    }

    /// Returns the earliest deadline.
    pub(crate) fn first(&self) -> Option<LogTime> {
        self.ends.first_key_value().map(|(&at, _)| at)
    }

    /// Iterates over the reservations with deadline `at`.
    pub(crate) fn at(&self, at: LogTime) -> impl Iterator<Item = Slot> {
        let first = self.ends.get(&at).map_or(NONE, |bucket| bucket.first);
        self.chain.iter(first)
    }

    /// Removes all remaining timers at `at`.
    pub(crate) fn clear(&mut self, at: LogTime) {
        let Some(mut bucket) = self.ends.remove(&at) else { return };
        while bucket.first != NONE {
            let slot = bucket.first;
            self.chain.remove(&mut bucket.first, slot);
        }
    }

    /// Iterates over the deadlines in order, each with its number of timers.
    pub(crate) fn instants(&self) -> impl Iterator<Item = (LogTime, usize)> {
        self.ends.iter().map(|(&at, bucket)| (at, bucket.count as usize))
    }

    /// Starts or restarts a final reservation's retention by moving it to the end of the list.
    pub(crate) fn retain(&mut self, slot: Slot) {
        self.chain.remove(&mut self.retained, slot);
        self.chain.push(&mut self.retained, slot);
    }

    /// Removes a reservation from the retention list.
    pub(crate) fn release(&mut self, slot: Slot) {
        self.chain.remove(&mut self.retained, slot);
    }

    /// Iterates over the retained reservations, oldest first.
    pub(crate) fn retained(&self) -> impl Iterator<Item = Slot> {
        self.chain.iter(self.retained)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_come_in_order_with_their_counts() {
        let mut timers = Timers::default();
        for (at, slot) in [(30, 0), (10, 1), (30, 2), (20, 3)] {
            timers.arm(LogTime(at), slot);
        }
        timers.disarm(LogTime(20), 3);
        assert_eq!(timers.instants().collect::<Vec<_>>(), [(LogTime(10), 1), (LogTime(30), 2)]);
        assert_eq!(timers.first(), Some(LogTime(10)));
        assert_eq!(timers.at(LogTime(30)).collect::<Vec<_>>(), [0, 2]);
    }

    #[test]
    fn a_timer_that_is_not_there_is_found_out() {
        let mut timers = Timers::default();
        timers.arm(LogTime(10), 1);
        assert_eq!(timers.check(LogTime(10), 1), Ok(()));
        assert_eq!(timers.check(LogTime(11), 1), Err(Broken));
        assert_eq!(timers.check(LogTime(10), 2), Err(Broken));
        timers.disarm(LogTime(10), 2);
        timers.disarm(LogTime(11), 1);
        assert_eq!(timers.check(LogTime(10), 1), Ok(()));
    }

    #[test]
    fn retention_starts_again_when_asked_to() {
        let mut timers = Timers::default();
        (0..3).for_each(|slot| timers.retain(slot));
        timers.retain(0);
        assert_eq!(timers.retained().collect::<Vec<_>>(), [1, 2, 0]);
        timers.release(1);
        assert_eq!(timers.retained().next(), Some(2));
    }

    #[test]
    fn a_cleared_instant_leaves_nothing_behind() {
        let mut timers = Timers::default();
        (0..3).for_each(|slot| timers.arm(LogTime(10), slot));
        timers.clear(LogTime(10));
        assert_eq!(timers.first(), None);
        assert_eq!(timers.check(LogTime(10), 1), Err(Broken));
    }
}
