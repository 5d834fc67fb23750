//! Handles failed payment attempts.

use super::{InvalidTransition, TransitionResult};
use crate::shard::context::ApplyContext;
use crate::state::Slot;
use crate::state::saga::Stage;
use crate::types::text::DeclineCode;
use crate::types::view::{PaymentError, ReservationStatus};

impl ApplyContext<'_> {
    /// Handles a decline or rejection. The intent, if any, is cancelled in the background.
    pub(super) fn on_declined(
        &mut self,
        slot: Slot,
        attempt: u8,
        code: &DeclineCode,
        allow_queued: bool,
    ) -> TransitionResult {
        let payment = self.payment_attempt(slot, attempt)?;
        if !payment.is_active() || (payment.stage == Stage::Queued && !allow_queued) {
            return Err(InvalidTransition);
        }
        let stage = if payment.intent.is_some() { Stage::Declined } else { Stage::Dead };
        self.change_payment_attempt(slot, attempt, |payment| {
            payment.fail(stage, PaymentError::Declined(code.clone()))
        });
        self.leave_payment(slot, attempt);
        Ok(())
    }

    /// Moves a reservation that is waiting for this attempt back to `Held` with its original deadline, or
    /// expires it if that deadline has passed.
    pub(super) fn leave_payment(&mut self, slot: Slot, attempt: u8) {
        if !self.is_waiting_for(slot, attempt) {
            return;
        }
        if self.now() < self.shard.reservations.at(slot).expires_at() {
            self.set_live_status(slot, ReservationStatus::Held);
        } else {
            let hold_check = self.check_hold(slot);
            self.expire(slot, hold_check);
        }
    }
}
