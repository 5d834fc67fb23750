//! Handles payment timeouts. A payment that is not authorized by the deadline `pay_by` is cancelled. At the
//! final deadline, `release_by`, the reserved units are released even if the payment is still in progress.

use super::{InvalidTransition, TransitionResult};
use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::state::InvariantViolation;
use crate::state::orders::saga::{PaymentAttempt, PaymentStage, Saga};
use crate::types::UnixMillis;
use crate::types::view::{PaymentError, ReservationStatus};

impl ApplyContext<'_> {
    /// Handles a reservation's timer, which the caller has disarmed. Returns `false` if no payment is in
    /// progress at the payment provider. In that case, the caller expires the reservation.
    pub(in crate::shard) fn on_payment_timer(
        &mut self,
        due_at: UnixMillis,
        reservation_slot: StorageSlot,
        invariant_check: Result<(), InvariantViolation>,
    ) -> bool {
        let reservation = self.shard.reservations.at(reservation_slot);
        let release_by = reservation.release_by();
        let saga = self.shard.sagas.find(reservation.id);
        let Some(attempt_number) =
            saga.map(Saga::last_attempt_number).filter(|_| reservation.status == ReservationStatus::Paying)
        else {
            return false;
        };

        if due_at >= release_by {
            self.change_attempt_and_rearm_timer(reservation_slot, attempt_number, |payment| {
                mark_timed_out(payment, PaymentStage::Unsettled)
            });
            self.expire_hold(reservation_slot, invariant_check);
            return true;
        }

        self.change_attempt_and_rearm_timer(reservation_slot, attempt_number, |payment| {
            mark_timed_out(payment, PaymentStage::Cancelling)
        });
        if let Err(InvariantViolation) = invariant_check {
            self.freeze_product(self.shard.reservations.at(reservation_slot).product_slot);
        }

        let is_closed = self
            .payment_attempt(reservation_slot, attempt_number)
            .is_ok_and(|payment| payment.stage == PaymentStage::Closed);
        if is_closed {
            self.revert_to_held_or_expire(reservation_slot, attempt_number)
        } else {
            self.emit_reservation_event(reservation_slot)
        }
        true
    }

    /// Starts cancelling a payment that the provider still showed as unauthorized after `pay_by`. The
    /// reservation's timer would also cancel it, but may fire later, to leave time to ask the provider.
    pub(super) fn on_timeout_reported(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
    ) -> TransitionResult {
        let payment = self.payment_attempt(reservation_slot, attempt_number)?;
        let is_overdue =
            self.now() >= payment.pay_by(self.shard.reservations.at(reservation_slot).release_by());
        if !is_overdue || !payment.can_be_authorized() || payment.intent.is_none() {
            return Err(InvalidTransition);
        }
        self.change_payment_attempt(reservation_slot, attempt_number, |payment| {
            mark_timed_out(payment, PaymentStage::Cancelling)
        });
        Ok(())
    }

    fn change_attempt_and_rearm_timer(
        &mut self,
        reservation_slot: StorageSlot,
        attempt_number: u8,
        change: impl FnOnce(&mut PaymentAttempt),
    ) {
        self.change_payment_attempt(reservation_slot, attempt_number, change);
        // The reservation needs a timer again, but `change_payment_attempt` arms one only if the deadline
        // moved. Disarm first, so that the timer is never armed twice.
        if let Some(deadline) = self.shard.reservation_deadline(reservation_slot) {
            self.shard.disarm_timer(deadline, reservation_slot);
            self.shard.arm_timer(deadline, reservation_slot);
        }
    }
}

/// Moves a payment attempt to `cleanup_stage` if it can still be authorized or is being cancelled. An attempt
/// without a Stripe PaymentIntent has nothing to cancel, so it is closed instead.
fn mark_timed_out(payment: &mut PaymentAttempt, cleanup_stage: PaymentStage) {
    if payment.can_be_authorized() {
        let stage = if payment.intent.is_some() { cleanup_stage } else { PaymentStage::Closed };
        payment.fail(stage, PaymentError::TimedOut);
    } else if payment.stage == PaymentStage::Cancelling {
        payment.set_stage(cleanup_stage);
    }
}
