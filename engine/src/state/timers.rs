//! Reservation timers, keyed by [`StorageSlot`]. A reservation has at most one timer.
//!
//! While a reservation is held or being paid, its timer fires at the hold or payment deadline. Once the
//! reservation has ended, its record is retained for a fixed period and then purged. A FIFO list is enough to
//! track the retained records: the shard's clock never goes back, so the retention period that started first
//! also ends first.

use std::collections::BTreeMap;

use super::slot_lists::SlotLists;
use super::{InvariantViolation, NO_SLOT, StorageSlot};
use crate::types::UnixMillis;

/// The reservations with the same deadline.
struct DeadlineBucket {
    first_slot: StorageSlot,
    count: u32,
}

/// A shard's reservation timers. Updates are O(1), plus a search among the distinct deadlines.
pub(crate) struct ReservationTimers {
    slot_lists: SlotLists,
    buckets_by_deadline: BTreeMap<UnixMillis, DeadlineBucket>,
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
    pub(crate) fn arm(&mut self, deadline: UnixMillis, slot: StorageSlot) {
        // Fast path: a product's holds all last equally long, so a new hold usually has the latest deadline.
        let mut last = self.buckets_by_deadline.last_entry().filter(|last| *last.key() == deadline);
        let bucket = match &mut last {
            Some(last) => last.get_mut(),
            None => self
                .buckets_by_deadline
                .entry(deadline)
                .or_insert(DeadlineBucket { first_slot: NO_SLOT, count: 0 }),
        };
        self.slot_lists.push(&mut bucket.first_slot, slot);
        bucket.count += 1;
    }

    pub(crate) fn disarm(&mut self, deadline: UnixMillis, slot: StorageSlot) {
        let Some(bucket) = self.buckets_by_deadline.get_mut(&deadline) else { return };
        if !self.slot_lists.contains(slot) {
            return;
        }
        self.slot_lists.remove(&mut bucket.first_slot, slot);
        bucket.count = bucket.count.saturating_sub(1);
        if bucket.first_slot == NO_SLOT {
            self.buckets_by_deadline.remove(&deadline);
        }
    }

    /// Checks that the reservation has a timer and that some timer is set for `deadline`. It does not check
    /// that the reservation's own timer has that deadline, which would need a scan.
    pub(crate) fn check_armed(
        &self,
        deadline: UnixMillis,
        slot: StorageSlot,
    ) -> Result<(), InvariantViolation> {
        let is_armed = self.slot_lists.contains(slot) && self.buckets_by_deadline.contains_key(&deadline);
        if is_armed { Ok(()) } else { Err(InvariantViolation) }
    }

    pub(crate) fn prefetch(&self, slot: StorageSlot) {
        self.slot_lists.prefetch(slot);
    }

    pub(crate) fn next_deadline(&self) -> Option<UnixMillis> {
        self.buckets_by_deadline.first_key_value().map(|(&deadline, _)| deadline)
    }

    pub(crate) fn slots_due_at(&self, due_at: UnixMillis) -> impl Iterator<Item = StorageSlot> {
        let first = self.buckets_by_deadline.get(&due_at).map_or(NO_SLOT, |bucket| bucket.first_slot);
        self.slot_lists.iter(first)
    }

    /// Removes all remaining timers with this deadline.
    pub(crate) fn clear_deadline(&mut self, deadline: UnixMillis) {
        let Some(mut bucket) = self.buckets_by_deadline.remove(&deadline) else { return };
        while bucket.first_slot != NO_SLOT {
            let slot = bucket.first_slot;
            self.slot_lists.remove(&mut bucket.first_slot, slot);
        }
    }

    /// Iterates over the deadlines in order, each with its number of timers.
    pub(crate) fn deadline_counts(&self) -> impl Iterator<Item = (UnixMillis, usize)> {
        self.buckets_by_deadline.iter().map(|(&deadline, bucket)| (deadline, bucket.count as usize))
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

    #[test]
    fn deadlines_are_sorted_with_counts() {
        let mut timers = ReservationTimers::default();
        for (deadline, slot) in [(30, 0), (10, 1), (30, 2), (20, 3)] {
            timers.arm(UnixMillis(deadline), slot);
        }
        timers.disarm(UnixMillis(20), 3);
        assert_eq!(timers.deadline_counts().collect::<Vec<_>>(), [(UnixMillis(10), 1), (UnixMillis(30), 2)]);
        assert_eq!(timers.next_deadline(), Some(UnixMillis(10)));
        assert_eq!(timers.slots_due_at(UnixMillis(30)).collect::<Vec<_>>(), [0, 2]);
    }

    #[test]
    fn missing_timer_is_detected() {
        let mut timers = ReservationTimers::default();
        timers.arm(UnixMillis(10), 1);
        assert_eq!(timers.check_armed(UnixMillis(10), 1), Ok(()));
        assert_eq!(timers.check_armed(UnixMillis(11), 1), Err(InvariantViolation));
        assert_eq!(timers.check_armed(UnixMillis(10), 2), Err(InvariantViolation));
        timers.disarm(UnixMillis(10), 2);
        timers.disarm(UnixMillis(11), 1);
        assert_eq!(timers.check_armed(UnixMillis(10), 1), Ok(()));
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
        (0..3).for_each(|slot| timers.arm(UnixMillis(10), slot));
        timers.clear_deadline(UnixMillis(10));
        assert_eq!(timers.next_deadline(), None);
        assert_eq!(timers.check_armed(UnixMillis(10), 1), Err(InvariantViolation));
    }
}
