//! Cancels a hold, and puts its units back on sale.

use crate::containers::StorageSlot;
use crate::shard::context::ApplyContext;
use crate::types::Refusal;
use crate::types::view::ReservationStatus;

pub(in crate::shard) fn cancel_hold(ctx: &mut ApplyContext<'_>, slot: StorageSlot) -> Result<(), Refusal> {
    ctx.check_status(slot, &[ReservationStatus::Held])?;
    let release_result = ctx.check_hold_invariants(slot).and_then(|()| ctx.free_held_units(slot));
    #[cfg(feature = "injected-bugs")]
    if crate::injected_bugs::is_active(crate::injected_bugs::Bug::DoubleRelease) {
        // This deliberate bug frees the units twice. The shard's own invariant checks miss it if other
        // reservations hold units of the same product.
        let _freed_again = ctx.free_held_units(slot);
    }
    ctx.freeze_on_violation(ctx.shard.reservations.at(slot).product_slot, release_result)?;
    ctx.end_hold(slot, ReservationStatus::Cancelled);
    Ok(())
}
