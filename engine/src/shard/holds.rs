//! State transitions of holds, and their stock movements. A hold, or live reservation, has the status `Held`
//! or `Paying`. `slot` is the reservation's index in the shard's storage.

use super::context::{ApplyContext, CommandTarget};
use crate::state::stock::Pool;
use crate::state::{InvariantViolation, NO_SLOT, Slot};
use crate::types::limits::RETENTION;
use crate::types::view::ReservationStatus;
use crate::types::{ConflictState, Done, Refusal};

impl ApplyContext<'_> {
    /// Refuses a reservation whose status is not in `allowed`, or whose product is frozen (taken off sale
    /// after an invariant violation).
    pub(crate) fn check_status(&self, slot: Slot, allowed: &[ReservationStatus]) -> Result<(), Refusal> {
        let reservation = self.shard.reservations.at(slot);
        match reservation.status {
            status if allowed.contains(&status) => self.check_not_frozen(reservation.product),
            ReservationStatus::Expired => Err(Refusal::ReservationExpired),
            status => Err(Refusal::Conflict(ConflictState::Reservation(status))),
        }
    }

    /// Checks that a hold has no order and that its timer is armed.
    pub(crate) fn check_hold(&self, slot: Slot) -> Result<(), InvariantViolation> {
        let deadline = self.shard.reservation_deadline(slot).ok_or(InvariantViolation)?;
        if self.shard.reservations.at(slot).order != NO_SLOT {
            return Err(InvariantViolation);
        }
        self.shard.timers.check(deadline, slot)
    }

    pub(crate) fn free_units(&mut self, slot: Slot) -> Result<(), InvariantViolation> {
        self.move_units(slot, Pool::Available)
    }

    pub(crate) fn sell_units(&mut self, slot: Slot) -> Result<(), InvariantViolation> {
        self.move_units(slot, Pool::Sold)
    }

    /// Puts all units that the buyer still has back on sale. The caller must mark the order as restocked.
    pub(crate) fn restock_remaining_units(&mut self, order: Slot) -> Result<(), InvariantViolation> {
        #[cfg(feature = "injected-bugs")]
        if crate::injected_bugs::is_active(crate::injected_bugs::Bug::RestockReturned) {
            return self.restock_units(order, self.shard.orders.at(order).quantity);
        }
        self.restock_units(order, self.shard.orders.at(order).sold_units())
    }

    /// Puts `quantity` units of an order back on sale, and stops counting them against the buyer's limits.
    pub(crate) fn restock_units(&mut self, order: Slot, quantity: u32) -> Result<(), InvariantViolation> {
        let order = self.shard.orders.at(order);
        let (product, buyer) = (order.product, order.buyer);
        self.shard.products.move_units(product, Pool::Sold, Pool::Available, quantity)?;
        let usage_key = self.shard.usage_key(product);
        self.shard.buyers.remove_units(buyer, usage_key, quantity);
        Ok(())
    }

    /// Returns the result of a command after which the reservation is still `Held` or `Paying`. That is
    /// `done`, or the complete response if the hold was edited. A retry would rebuild the response for `done`
    /// from the values before the first edit.
    pub(crate) fn live_hold_result(&self, slot: Slot, done: Done) -> (Done, CommandTarget) {
        match self.shard.reservations.at(slot).original() {
            Some(_) => self.stored_hold_result(slot),
            None => (done, CommandTarget::Reservation(slot)),
        }
    }

    /// Returns the reservation's current view as a command's result.
    pub(crate) fn stored_hold_result(&self, slot: Slot) -> (Done, CommandTarget) {
        (Done::Reservation(Box::new(self.shard.reservation_view(slot))), CommandTarget::Reservation(slot))
    }

    /// Expires a hold unconditionally. `hold_check` is the result of [`Self::check_hold`]. If it failed or
    /// the stock is inconsistent, freezes the product and leaves its stock unchanged for investigation.
    pub(crate) fn expire_hold(&mut self, slot: Slot, hold_check: Result<(), InvariantViolation>) {
        if hold_check.and_then(|()| self.free_units(slot)).is_err() {
            self.freeze(self.shard.reservations.at(slot).product);
        }
        self.end_hold(slot, ReservationStatus::Expired);
    }

    /// Switches a reservation between `Held` and `Paying`, and re-arms its timer.
    pub(crate) fn set_live_status(&mut self, slot: Slot, status: ReservationStatus) {
        let shard = &mut *self.shard;
        if let Some(deadline) = shard.reservation_deadline(slot) {
            shard.timers.disarm(deadline, slot);
        }
        shard.change_reservation(slot, |reservation| reservation.status = status);
        if let Some(deadline) = shard.reservation_deadline(slot) {
            shard.timers.arm(deadline, slot);
        }
        self.emit_reservation(slot);
    }

    /// Gives a hold its final status, after the caller has moved its units. Only paid units keep counting
    /// against the buyer's limits.
    pub(crate) fn end_hold(&mut self, slot: Slot, status: ReservationStatus) {
        let shard = &mut *self.shard;
        let reservation = shard.reservations.at(slot);
        let (product, buyer, quantity) = (reservation.product, reservation.buyer, reservation.quantity);
        if let Some(deadline) = shard.reservation_deadline(slot) {
            shard.timers.disarm(deadline, slot);
        }
        let usage_key = shard.usage_key(product);
        shard.buyers.unlink_live(buyer, usage_key, slot);
        if status != ReservationStatus::Paid {
            shard.buyers.remove_units(buyer, usage_key, quantity);
        }
        let retained_until = shard.now.after(RETENTION);
        shard.change_reservation(slot, |reservation| {
            reservation.status = status;
            reservation.sequence_or_purge_time = retained_until.0;
        });
        shard.timers.start_retention(slot);
        self.emit_reservation(slot);
        if self.shard.products.at(product).tracking.is_watched {
            self.end_entries_of_hold(slot);
        }
    }

    fn move_units(&mut self, slot: Slot, to: Pool) -> Result<(), InvariantViolation> {
        let reservation = self.shard.reservations.at(slot);
        self.shard.products.move_units(reservation.product, Pool::Held, to, reservation.quantity)
    }
}
