//! Abandons a checkout: a payment that the shop collects itself, outside flashsale. The reservation returns
//! to `Held`, or expires if its expiry time has passed.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::order;
use crate::types::CommandSuccess;
use crate::types::command::AbandonCheckout;
use crate::types::view::ReservationStatus;

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &AbandonCheckout) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let product = reservation.product_slot;
    let is_unexpired = ctx.now() < reservation.expires_at();
    ctx.check_idempotency_key_unused()?;
    ctx.check_status(slot, &[ReservationStatus::Paying])?;
    order::check_external_payment(ctx.shard, slot)?;
    ctx.freeze_on_violation(product, ctx.check_hold_invariants(slot))?;
    if is_unexpired {
        ctx.set_hold_status(slot, ReservationStatus::Held);
        return Ok(ctx.result_for_hold_retries(slot, CommandSuccess::CheckoutAbandoned(command.reservation)));
    }
    let release_result = ctx.free_held_units(slot);
    ctx.freeze_on_violation(product, release_result)?;
    ctx.end_hold(slot, ReservationStatus::Expired);
    Ok((
        CommandSuccess::CheckoutAbandonedAndExpired(command.reservation),
        IdempotencyTarget::Reservation(slot),
    ))
}
