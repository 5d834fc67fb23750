//! Reservation timers, keyed by [`StorageSlot`]. A reservation has at most one timer.
//!
//! While a reservation is held or being paid, its timer fires at the hold or payment deadline. Once the
//! reservation has ended, its record is retained for a fixed period and then purged. A FIFO list is enough to
//! track the retained records: the shard's clock never goes back, so the retention period that started first
//! also ends first.

use std::collections::BTreeMap;

use super::InvariantViolation;
use crate::containers::slot_lists::SlotLists;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::types::UnixMillis;

/// Orders timers by their deadline, and then by the time at which the reservation was created.
///
/// Edits can give any number of reservations one deadline, but only a few batches share a creation time. Every
/// replica can therefore fire the same bounded part of them, without sorting them all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TimerKey {
    pub(crate) deadline: UnixMillis,
    pub(crate) created_at: UnixMillis,
}

/// The reservations with the same key.
struct DeadlineBucket {
    first_slot: StorageSlot,
    count: u32,
}

/// A shard's reservation timers. Updates are O(1), plus a search among the distinct deadlines.
pub(crate) struct ReservationTimers {
    slot_lists: SlotLists,
    buckets_by_deadline: BTreeMap<TimerKey, DeadlineBucket>,
    first_retained_slot: StorageSlot,
}

impl Default for ReservationTimers {
    fn default() -> ReservationTimers {
        ReservationTimers {
            slot_lists: SlotLists::default(),
            buckets_by_deadline: BTreeMap::new(),
            first_retained_slot: NO_SLOT,
        }
    }
}

impl ReservationTimers {
    /// Sets the timer of a reservation that is held or being paid.
    pub(crate) fn arm(&mut self, key: TimerKey, slot: StorageSlot) {
        // Fast path: a product's holds all last equally long, so a new hold usually has the latest deadline.
        let mut last = self.buckets_by_deadline.last_entry().filter(|last| *last.key() == key);
        let bucket = match &mut last {
            Some(last) => last.get_mut(),
            None => self
                .buckets_by_deadline
                .entry(key)
                .or_insert(DeadlineBucket { first_slot: NO_SLOT, count: 0 }),
        };
        self.slot_lists.push(&mut bucket.first_slot, slot);
        bucket.count += 1;
    }

    /// Does nothing if the reservation has no timer, for example because it has just fired.
    pub(crate) fn disarm(&mut self, key: TimerKey, slot: StorageSlot) {
        let Some(bucket) = self.buckets_by_deadline.get_mut(&key) else { return };
        if !self.slot_lists.contains(slot) {
            return;
        }

        debug_assert!(bucket.count > 0, "a timer was counted when it was armed");
        self.slot_lists.remove(&mut bucket.first_slot, slot);
        bucket.count = bucket.count.saturating_sub(1);
        debug_assert_eq!(
            bucket.count == 0,
            bucket.first_slot == NO_SLOT,
            "a timer is disarmed with the key that armed it"
        );

        if bucket.first_slot == NO_SLOT {
            self.buckets_by_deadline.remove(&key);
        }
    }

    /// Checks that the reservation has a timer and that some timer is set for `key`. It does not check
    /// that the reservation's own timer has that key, which would need a scan.
    pub(crate) fn check_armed(&self, key: TimerKey, slot: StorageSlot) -> Result<(), InvariantViolation> {
        let is_armed = self.slot_lists.contains(slot) && self.buckets_by_deadline.contains_key(&key);
        if is_armed { Ok(()) } else { Err(InvariantViolation) }
    }

    pub(crate) fn prefetch(&self, slot: StorageSlot) {
        self.slot_lists.prefetch(slot);
    }

    pub(crate) fn next_deadline(&self) -> Option<UnixMillis> {
        self.buckets_by_deadline.first_key_value().map(|(key, _)| key.deadline)
    }

    /// Returns the first keys with this deadline that have `count` timers together, or all of them.
    pub(crate) fn first_keys(&self, deadline: UnixMillis, mut count: usize) -> Vec<TimerKey> {
        let mut keys = Vec::new();
        for (&key, bucket) in
            self.buckets_by_deadline.range(TimerKey { deadline, created_at: UnixMillis(0) }..)
        {
            if key.deadline != deadline || count == 0 {
                break;
            }
            keys.push(key);
            // A key is never split, so the last one can exceed the count.
            count = count.saturating_sub(bucket.count as usize);
        }
        keys
    }

    pub(crate) fn slots(&self, key: TimerKey) -> impl Iterator<Item = StorageSlot> {
        let first = self.buckets_by_deadline.get(&key).map_or(NO_SLOT, |bucket| bucket.first_slot);
        self.slot_lists.iter(first)
    }

    /// Removes all remaining timers with this key.
    pub(crate) fn clear(&mut self, key: TimerKey) {
        let Some(mut bucket) = self.buckets_by_deadline.remove(&key) else { return };
        while bucket.first_slot != NO_SLOT {
            let slot = bucket.first_slot;
            self.slot_lists.remove(&mut bucket.first_slot, slot);
        }
    }

    /// Iterates over the deadlines in order, each with a number of timers. A deadline can repeat.
    pub(crate) fn deadline_counts(&self) -> impl Iterator<Item = (UnixMillis, usize)> {
        self.buckets_by_deadline.iter().map(|(key, bucket)| (key.deadline, bucket.count as usize))
    }

    /// Starts or restarts an ended reservation's retention by moving it to the back of the retained list.
    pub(crate) fn start_retention(&mut self, slot: StorageSlot) {
        self.slot_lists.remove(&mut self.first_retained_slot, slot);
        self.slot_lists.push(&mut self.first_retained_slot, slot);
    }

    pub(crate) fn end_retention(&mut self, slot: StorageSlot) {
        self.slot_lists.remove(&mut self.first_retained_slot, slot);
    }

    pub(crate) fn release_unused_memory(&mut self) {
        self.slot_lists.release_unused_memory();
    }

    /// Iterates over the retained reservations, oldest first.
    pub(crate) fn retained_slots(&self) -> impl Iterator<Item = StorageSlot> {
        self.slot_lists.iter(self.first_retained_slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(deadline: u64) -> TimerKey {
        TimerKey { deadline: UnixMillis(deadline), created_at: UnixMillis(0) }
    }

    #[test]
    fn deadlines_are_sorted_with_counts() {
        let mut timers = ReservationTimers::default();
        for (deadline, slot) in [(30, 0), (10, 1), (30, 2), (20, 3)] {
            timers.arm(key(deadline), slot);
        }
        timers.disarm(key(20), 3);
        assert_eq!(timers.deadline_counts().collect::<Vec<_>>(), [(UnixMillis(10), 1), (UnixMillis(30), 2)]);
        assert_eq!(timers.next_deadline(), Some(UnixMillis(10)));
        assert_eq!(timers.slots(key(30)).collect::<Vec<_>>(), [0, 2]);
    }

    #[test]
    fn missing_timer_is_detected() {
        let mut timers = ReservationTimers::default();
        timers.arm(key(10), 1);
        assert_eq!(timers.check_armed(key(10), 1), Ok(()));
        assert_eq!(timers.check_armed(key(11), 1), Err(InvariantViolation));
        assert_eq!(timers.check_armed(key(10), 2), Err(InvariantViolation));
        timers.disarm(key(10), 2);
        timers.disarm(key(11), 1);
        assert_eq!(timers.check_armed(key(10), 1), Ok(()));
    }

    #[test]
    fn restarting_retention_moves_a_slot_to_the_back() {
        let mut timers = ReservationTimers::default();
        (0..3).for_each(|slot| timers.start_retention(slot));
        timers.start_retention(0);
        assert_eq!(timers.retained_slots().collect::<Vec<_>>(), [1, 2, 0]);
        timers.end_retention(1);
        assert_eq!(timers.retained_slots().next(), Some(2));
    }

    #[test]
    fn clearing_a_deadline_removes_all_its_timers() {
        let mut timers = ReservationTimers::default();
        (0..3).for_each(|slot| timers.arm(key(10), slot));
        timers.clear(key(10));
        assert_eq!(timers.next_deadline(), None);
        assert_eq!(timers.check_armed(key(10), 1), Err(InvariantViolation));
    }
}
