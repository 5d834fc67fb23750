//! Cancels a held reservation and puts its units back on sale immediately.

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::cancel::cancel_hold;
use crate::types::command::Cancel;
use crate::types::view::ReservationStatus;
use crate::types::{CommandSuccess, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Cancel) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    ctx.check_idempotency_key_unused()?;
    if ctx.shard.reservations.at(slot).status != ReservationStatus::Cancelled {
        cancel_hold(ctx, slot)?;
    }
    Ok((CommandSuccess::Cancelled(command.reservation), IdempotencyTarget::Reservation(slot)))
}

/// Answers a request to pay for units that do not exist. The hold ends, so that it pays off the shortfall, and the
/// request's result is therefore a cancellation and not a refusal.
pub(super) fn instead_of_payment(ctx: &mut ApplyContext<'_>, slot: StorageSlot) -> HandlerResult {
    // An overdue payment may be about to give up its units.
    if ctx.shard.has_overdue_holds() {
        return Err(Refusal::NotReady);
    }

    cancel_hold(ctx, slot)?;
    Ok((CommandSuccess::Cancelled(ctx.shard.reservations.at(slot).id), IdempotencyTarget::Reservation(slot)))
}
