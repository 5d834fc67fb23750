//! The sagas of a shard, indexed by reservation, with their alarm counts.

use super::hash_index::HashIndex;
use super::pages::{Pages, PagesSnapshot};
use super::saga::Saga;
use super::{Slot, hashing};
use crate::types::id::ReservationId;
use crate::types::view::Alarms;

/// All sagas. Each is retained as long as its reservation.
#[derive(Default)]
pub(crate) struct Sagas {
    pages: Pages<Saga>,
    index: HashIndex,
    alarms: Alarms,
}

impl Sagas {
    /// Finds a reservation's saga. Skips the lookup on a shard without sagas.
    pub(crate) fn find(&self, reservation: ReservationId) -> Option<&Saga> {
        Some(self.pages.at(self.slot(reservation)?))
    }

    /// Adds a saga. Its reservation must not have one yet.
    pub(crate) fn add(&mut self, saga: Saga) {
        self.update_alarms(&Alarms::default(), &saga.alarms());
        let hash = hashing::of_random(saga.reservation.random());
        let slot = self.pages.insert(saga);
        self.index.insert(hash, slot);
    }

    /// Updates a reservation's saga, if it has one, and returns the previous value.
    pub(crate) fn change(
        &mut self,
        reservation: ReservationId,
        change: impl FnOnce(&mut Saga),
    ) -> Option<Saga> {
        let slot = self.slot(reservation)?;
        let saga = self.pages.at_mut(slot);
        let before = saga.clone();
        change(saga);
        let alarms = saga.alarms();
        self.update_alarms(&before.alarms(), &alarms);
        Some(before)
    }

    pub(crate) fn remove(&mut self, reservation: ReservationId) -> Option<Saga> {
        let slot = self.slot(reservation)?;
        let removed = self.pages.remove(slot)?;
        self.index.remove(hashing::of_random(reservation.random()), slot);
        self.update_alarms(&removed.alarms(), &Alarms::default());
        Some(removed)
    }

    pub(crate) fn alarms(&self) -> Alarms {
        self.alarms
    }

    pub(crate) fn len(&self) -> usize {
        self.pages.len()
    }

    pub(crate) fn snapshot(&self) -> PagesSnapshot<Saga> {
        self.pages.snapshot()
    }

    fn slot(&self, reservation: ReservationId) -> Option<Slot> {
        if self.pages.len() == 0 {
            return None;
        }
        let hash = hashing::of_random(reservation.random());
        self.index.find(hash, |slot| self.pages.at(slot).reservation == reservation)
    }

    fn update_alarms(&mut self, before: &Alarms, after: &Alarms) {
        let all = &mut self.alarms;
        all.unsettled = all.unsettled + after.unsettled - before.unsettled;
        all.compensating = all.compensating + after.compensating - before.compensating;
        all.capture_failed = all.capture_failed + after.capture_failed - before.capture_failed;
    }
}
