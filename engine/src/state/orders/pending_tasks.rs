//! Index of the payments, refunds and orders that still need a call to the payment provider. Such a record is
//! called open. The index is derived from the shard's records and is not part of snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::containers::StorageSlot;
use crate::types::{ReservationId, UnixMillis};

#[derive(Default)]
pub(crate) struct PendingTaskIndex {
    /// Reservations with at least one open payment attempt.
    open_payment_sagas: BTreeSet<ReservationId>,
    /// The open refunds, by reservation. The reservation itself may already have been deleted.
    refunds_by_reservation: BTreeMap<ReservationId, BTreeSet<StorageSlot>>,
    /// The open refunds whose outcome is unknown.
    unknown_refunds: BTreeSet<StorageSlot>,
    /// The orders whose payment must be read from the provider, by reservation. Here too, the reservation may
    /// already have been deleted.
    orders_to_sync_by_reservation: BTreeMap<ReservationId, BTreeSet<StorageSlot>>,
    /// When to stop polling each succeeded refund. Such a refund is polled because it can still fail at the
    /// buyer's bank. Entries may be stale, so callers must check the refund itself.
    refund_poll_expiries: BTreeSet<(UnixMillis, ReservationId)>,
    /// Reservations that changed since the last [`PendingTaskIndex::take_changed`].
    changed_reservations: BTreeSet<ReservationId>,
}

impl PendingTaskIndex {
    pub(crate) fn update_payment_saga(&mut self, reservation: ReservationId, is_open: bool) {
        if is_open {
            self.open_payment_sagas.insert(reservation);
        } else {
            self.open_payment_sagas.remove(&reservation);
        }
        self.changed_reservations.insert(reservation);
    }

    pub(crate) fn update_refund(&mut self, reservation: ReservationId, refund: StorageSlot, is_open: bool) {
        insert_or_remove_slot(&mut self.refunds_by_reservation, reservation, refund, is_open);
        self.changed_reservations.insert(reservation);
    }

    pub(crate) fn update_unknown_refund(&mut self, refund: StorageSlot, is_unknown: bool) {
        if is_unknown {
            self.unknown_refunds.insert(refund);
        } else {
            self.unknown_refunds.remove(&refund);
        }
    }

    pub(crate) fn unknown_refund_count(&self) -> u64 {
        self.unknown_refunds.len() as u64
    }

    pub(crate) fn update_order_sync(
        &mut self,
        reservation: ReservationId,
        order: StorageSlot,
        is_pending: bool,
    ) {
        insert_or_remove_slot(&mut self.orders_to_sync_by_reservation, reservation, order, is_pending);
        self.changed_reservations.insert(reservation);
    }

    /// Iterates over the reservation's orders whose payment must be read from the provider.
    pub(crate) fn orders_to_sync(&self, reservation: ReservationId) -> impl Iterator<Item = StorageSlot> {
        self.orders_to_sync_by_reservation.get(&reservation).into_iter().flatten().copied()
    }

    /// Records when to stop polling a succeeded refund that belongs to `reservation`.
    pub(crate) fn add_refund_poll_expiry(&mut self, reservation: ReservationId, expires_at: UnixMillis) {
        self.refund_poll_expiries.insert((expires_at, reservation));
    }

    pub(crate) fn refund_poll_expiries(&self) -> impl Iterator<Item = UnixMillis> {
        self.refund_poll_expiries.iter().map(|&(expires_at, _)| expires_at)
    }

    /// Removes the earliest refund poll expiry that is due by `now`. Marks its reservation as changed and
    /// returns the reservation's id.
    pub(crate) fn pop_expired_refund_poll(&mut self, now: UnixMillis) -> Option<ReservationId> {
        self.refund_poll_expiries.first().filter(|(expires_at, _)| *expires_at <= now)?;
        let (_, reservation) = self.refund_poll_expiries.pop_first()?;
        self.changed_reservations.insert(reservation);
        Some(reservation)
    }

    pub(crate) fn open_refunds(&self, reservation: ReservationId) -> impl Iterator<Item = StorageSlot> {
        self.refunds_by_reservation.get(&reservation).into_iter().flatten().copied()
    }

    /// Iterates in id order over the reservations that need a provider call, starting after the id `after`.
    pub(crate) fn reservations_with_tasks(
        &self,
        after: Option<ReservationId>,
    ) -> impl Iterator<Item = ReservationId> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut sagas = self.open_payment_sagas.range(range).copied().peekable();
        let mut refunds = self.refunds_by_reservation.range(range).map(|(&id, _)| id).peekable();
        let mut syncs = self.orders_to_sync_by_reservation.range(range).map(|(&id, _)| id).peekable();
        std::iter::from_fn(move || {
            let next = *[sagas.peek(), refunds.peek(), syncs.peek()].into_iter().flatten().min()?;
            syncs.next_if_eq(&next);
            sagas.next_if_eq(&next);
            refunds.next_if_eq(&next);
            Some(next)
        })
    }

    pub(crate) fn mark_changed(&mut self, reservations: Vec<ReservationId>) {
        self.changed_reservations.extend(reservations);
    }

    /// Returns the reservations that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<ReservationId> {
        std::mem::take(&mut self.changed_reservations)
    }
}

/// Adds `slot` to the reservation's set or removes it. Empty sets are dropped.
fn insert_or_remove_slot(
    sets: &mut BTreeMap<ReservationId, BTreeSet<StorageSlot>>,
    reservation: ReservationId,
    slot: StorageSlot,
    is_member: bool,
) {
    let slots = sets.entry(reservation).or_default();
    if is_member {
        slots.insert(slot);
    } else {
        slots.remove(&slot);
    }
    if slots.is_empty() {
        sets.remove(&reservation);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::id::ShardId;

    fn reservation_id(number: u64) -> ReservationId {
        ReservationId::new(ShardId(0), 0, number)
    }

    #[test]
    fn reservations_with_tasks_are_sorted_and_unique() {
        let mut index = PendingTaskIndex::default();
        [3, 1, 2].into_iter().for_each(|number| index.update_payment_saga(reservation_id(number), true));
        [2, 4].into_iter().for_each(|number| index.update_refund(reservation_id(number), 7, true));
        assert_eq!(index.reservations_with_tasks(None).collect::<Vec<_>>(), [1, 2, 3, 4].map(reservation_id));
        assert_eq!(
            index.reservations_with_tasks(Some(reservation_id(2))).collect::<Vec<_>>(),
            [3, 4].map(reservation_id)
        );
        index.update_payment_saga(reservation_id(1), false);
        index.update_payment_saga(reservation_id(2), false);
        index.update_refund(reservation_id(4), 7, false);
        assert_eq!(index.reservations_with_tasks(None).collect::<Vec<_>>(), [2, 3].map(reservation_id));
        assert!(
            index.open_refunds(reservation_id(2)).eq([7])
                && index.open_refunds(reservation_id(4)).next().is_none()
        );
    }

    #[test]
    fn refund_poll_expiries_pop_when_due() {
        let mut index = PendingTaskIndex::default();
        [(1, 20), (2, 10), (1, 20)].into_iter().for_each(|(number, expires_at)| {
            index.add_refund_poll_expiry(reservation_id(number), UnixMillis(expires_at))
        });
        assert_eq!(index.pop_expired_refund_poll(UnixMillis(9)), None);
        assert_eq!(index.pop_expired_refund_poll(UnixMillis(20)), Some(reservation_id(2)));
        assert_eq!(index.pop_expired_refund_poll(UnixMillis(20)), Some(reservation_id(1)));
        assert_eq!(index.pop_expired_refund_poll(UnixMillis(20)), None);
        assert_eq!(index.take_changed().into_iter().collect::<Vec<_>>(), [1, 2].map(reservation_id));
    }

    #[test]
    fn changed_reservation_is_reported_once_even_if_its_saga_closed() {
        let mut index = PendingTaskIndex::default();
        index.update_payment_saga(reservation_id(1), true);
        index.update_payment_saga(reservation_id(1), false);
        assert_eq!(index.take_changed().into_iter().collect::<Vec<_>>(), [reservation_id(1)]);
        assert!(index.take_changed().is_empty());
    }
}
