//! Index of the sagas and refunds with pending tasks. Derived from the records, and not in snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::Slot;
use crate::vocabulary::id::ReservationId;
use crate::vocabulary::time::LogTime;

/// The open sagas and refunds, by reservation.
#[derive(Default)]
pub(crate) struct Agenda {
    /// Reservations with at least one open payment attempt.
    sagas: BTreeSet<ReservationId>,
    /// Open provider refunds. They can outlive their reservation.
    refunds: BTreeMap<ReservationId, BTreeSet<Slot>>,
    /// The times at which rechecks expire. Entries may be stale, so callers must consult the record.
    ends: BTreeSet<(LogTime, ReservationId)>,
    /// Reservations that changed since the last [`PendingTaskIndex::take_changed`].
    changed: BTreeSet<ReservationId>,
}

impl Agenda {
    pub(crate) fn note_saga(&mut self, reservation: ReservationId, is_open: bool) {
        if is_open {
            self.sagas.insert(reservation);
        } else {
            self.sagas.remove(&reservation);
        }
        self.changed.insert(reservation);
    }

    pub(crate) fn note_refund(&mut self, reservation: ReservationId, refund: Slot, is_open: bool) {
        let refunds = self.refunds.entry(reservation).or_default();
        if is_open {
            refunds.insert(refund);
        } else {
            refunds.remove(&refund);
        }
        if refunds.is_empty() {
            self.refunds.remove(&reservation);
        }
        self.changed.insert(reservation);
    }

    /// Records that a recheck for `reservation` expires at `at`.
    pub(crate) fn note_end(&mut self, reservation: ReservationId, at: LogTime) {
        self.ends.insert((at, reservation));
    }

    /// Iterates over the expiry times in order.
    pub(crate) fn ends(&self) -> impl Iterator<Item = LogTime> {
        self.ends.iter().map(|&(at, _)| at)
    }

    /// Removes the earliest expiry due by `now`, marks its reservation as changed, and returns it.
    pub(crate) fn take_end(&mut self, now: LogTime) -> Option<ReservationId> {
        self.ends.first().filter(|(at, _)| *at <= now)?;
        let (_, reservation) = self.ends.pop_first()?;
        self.changed.insert(reservation);
        Some(reservation)
    }

    /// Iterates over the open refunds of a reservation's order.
    pub(crate) fn refunds(&self, reservation: ReservationId) -> impl Iterator<Item = Slot> {
        self.refunds.get(&reservation).into_iter().flatten().copied()
    }

    /// Iterates over the reservations after `after` that have an open saga or refund, in id order.
    pub(crate) fn open(&self, after: Option<ReservationId>) -> impl Iterator<Item = ReservationId> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut sagas = self.sagas.range(range).copied().peekable();
        let mut refunds = self.refunds.range(range).map(|(&id, _)| id).peekable();
        std::iter::from_fn(move || {
            let next = sagas.peek().copied().into_iter().chain(refunds.peek().copied()).min()?;
            sagas.next_if_eq(&next);
            refunds.next_if_eq(&next);
            Some(next)
        })
    }

    /// Returns the reservations that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<ReservationId> {
        std::mem::take(&mut self.changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vocabulary::id::ShardId;

    fn id(number: u64) -> ReservationId {
        ReservationId::new(ShardId(0), 0, number)
    }

    #[test]
    fn what_is_open_comes_in_order_and_once() {
        let mut agenda = Agenda::default();
        [3, 1, 2].into_iter().for_each(|number| agenda.note_saga(id(number), true));
        [2, 4].into_iter().for_each(|number| agenda.note_refund(id(number), 7, true));
        assert_eq!(agenda.open(None).collect::<Vec<_>>(), [1, 2, 3, 4].map(id));
        assert_eq!(agenda.open(Some(id(2))).collect::<Vec<_>>(), [3, 4].map(id));
        agenda.note_saga(id(1), false);
        agenda.note_saga(id(2), false);
        agenda.note_refund(id(4), 7, false);
        assert_eq!(agenda.open(None).collect::<Vec<_>>(), [2, 3].map(id));
        assert!(agenda.refunds(id(2)).eq([7]) && agenda.refunds(id(4)).next().is_none());
    }

    #[test]
    fn what_ends_by_itself_is_told_when_it_does() {
        let mut agenda = Agenda::default();
        [(1, 20), (2, 10), (1, 20)].into_iter().for_each(|(one, at)| agenda.note_end(id(one), LogTime(at)));
        assert_eq!(agenda.take_end(LogTime(9)), None);
        assert_eq!(agenda.take_end(LogTime(20)), Some(id(2)));
        assert_eq!(agenda.take_end(LogTime(20)), Some(id(1)));
        assert_eq!(agenda.take_end(LogTime(20)), None);
        assert_eq!(agenda.take_changed().into_iter().collect::<Vec<_>>(), [1, 2].map(id));
    }

    #[test]
    fn what_changed_is_told_once_also_if_nothing_is_left_of_it() {
        let mut agenda = Agenda::default();
        agenda.note_saga(id(1), true);
        agenda.note_saga(id(1), false);
        assert_eq!(agenda.take_changed().into_iter().collect::<Vec<_>>(), [id(1)]);
        assert!(agenda.take_changed().is_empty());
    }
}
