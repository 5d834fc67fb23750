//! Payment timeouts: `pay_by` cancels the payment, and `release_by` releases the units unconditionally.

use crate::shard::step::Step;
use crate::state::saga::{Saga, Stage, Try};
use crate::state::{Broken, Slot};
use crate::vocabulary::time::LogTime;
use crate::vocabulary::view::{PaymentError, ReservationStatus};

impl Step<'_> {
    /// Handles a live reservation's timer, which was due at `at` and is already disarmed. Returns `false` if
    /// no provider payment is in progress, in which case the caller expires the hold.
    pub(in crate::shard) fn run_out_of_time(
        &mut self,
        at: LogTime,
        slot: Slot,
        sound: Result<(), Broken>,
    ) -> bool {
        let reservation = self.shard.reservations.at(slot);
        let release_by = reservation.release_by();
        let saga = self.shard.sagas.find(reservation.id);
        let Some(attempt) = saga.map(Saga::last).filter(|_| reservation.status == ReservationStatus::Paying)
        else {
            return false;
        };
        if at >= release_by {
            self.change_last(slot, attempt, |one| out_of_time(one, Stage::Unsettled));
            self.expire(slot, sound);
            return true;
        }
        self.change_last(slot, attempt, |one| out_of_time(one, Stage::Cancelling));
        if let Err(Broken) = sound {
            self.freeze(self.shard.reservations.at(slot).product);
        }
        let is_dead = self.one(slot, attempt).is_ok_and(|one| one.stage == Stage::Dead);
        if is_dead {
            self.leave_payment(slot, attempt)
        } else {
            self.emit_reservation(slot)
        }
        true
    }

    fn change_last(&mut self, slot: Slot, attempt: u8, change: impl FnOnce(&mut Try)) {
        self.change_try(slot, attempt, change);
        // The timer was disarmed, and the change re-arms it only if the deadline moved.
        if let Some(due) = self.shard.ends_at(slot) {
            self.shard.timers.disarm(due, slot);
            self.shard.timers.arm(due, slot);
        }
    }
}

/// Moves an active attempt to `undo`, or to `Dead` if it has no intent. A cancelling attempt also moves to
/// `undo`. A compensation continues unchanged.
fn out_of_time(one: &mut Try, undo: Stage) {
    if one.is_active() {
        let stage = if one.intent.is_some() { undo } else { Stage::Dead };
        one.fail(stage, PaymentError::TimedOut);
    } else if one.stage == Stage::Cancelling {
        one.go(undo);
    }
}
