//! Cancels a held reservation and puts its units back on sale immediately.

use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult};
use crate::state::Slot;
use crate::types::command::Cancel;
use crate::types::view::ReservationStatus;
use crate::types::{Done, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Cancel) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    ctx.check_idempotency_key_unused()?;
    if ctx.shard.reservations.at(slot).status != ReservationStatus::Cancelled {
        cancel_hold(ctx, slot)?;
    }
    Ok((Done::Cancelled(command.reservation), CommandTarget::Reservation(slot)))
}

pub(in crate::shard) fn cancel_hold(ctx: &mut ApplyContext<'_>, slot: Slot) -> Result<(), Refusal> {
    ctx.check_status(slot, &[ReservationStatus::Held])?;
    let freed = ctx.check_hold(slot).and_then(|()| ctx.free_units(slot));
    #[cfg(feature = "injected-bugs")]
    if crate::injected_bugs::is_active(crate::injected_bugs::Bug::DoubleRelease) {
        // No invariant check catches this if other units of the product are held.
        let _freed_again = ctx.free_units(slot);
    }
    ctx.freeze_on_violation(ctx.shard.reservations.at(slot).product, freed)?;
    ctx.end_hold(slot, ReservationStatus::Cancelled);
    Ok(())
}
