//! Abandons a payment while it is waiting for an action of the buyer, such as 3-D Secure. The reservation
//! returns to the status `Held` once the payment provider confirms that the payment is cancelled.

use crate::shard::context::{ApplyContext, HandlerResult};
use crate::state::orders::saga::PaymentStage;
use crate::types::command::AbandonPayment;
use crate::types::view::{PaymentError, ReservationStatus};
use crate::types::{ConflictingStatus, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &AbandonPayment) -> HandlerResult {
    let reservation_slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let status = ctx.shard.reservations.at(reservation_slot).status;
    ctx.check_idempotency_key_unused()?;
    ctx.check_status(reservation_slot, &[ReservationStatus::Held, ReservationStatus::Paying])?;
    let no_pending_action = Refusal::Conflict(ConflictingStatus::NoPendingAction(status));
    let last_attempt =
        ctx.shard.sagas.find(command.reservation).and_then(|saga| saga.numbered_attempts().last());
    match last_attempt {
        Some((attempt_number, payment_attempt))
            if matches!(payment_attempt.stage, PaymentStage::RequiresAction(_)) =>
        {
            ctx.change_payment_attempt(reservation_slot, attempt_number, |payment_attempt| {
                payment_attempt.fail(PaymentStage::Cancelling, PaymentError::Cancelled)
            });
            ctx.emit_reservation_event(reservation_slot);
        }
        // The payment attempt has already failed, perhaps through an earlier copy of this request, so succeed
        // without a change.
        Some((_, payment_attempt)) if payment_attempt.error.is_some() => {}
        _ => return Err(no_pending_action),
    }
    Ok(ctx.full_view_result(reservation_slot))
}
