//! Starts an external payment, which the merchant collects outside this server. The payment deadline derives
//! from the reservation's expiry, not from the checkout time. A buyer therefore cannot keep the reserved
//! units longer by checking out again.

use super::cancel;
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::order;
use crate::types::CommandSuccess;
use crate::types::command::Checkout;
use crate::types::view::ReservationStatus;

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Checkout) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let product = reservation.product_slot;
    let pay_by = reservation.confirm_by();
    ctx.check_buyer_idempotency_key_limit(Some(reservation.buyer_slot))?;
    ctx.check_idempotency_key_unused()?;
    ctx.check_status(slot, &[ReservationStatus::Held])?;
    order::check_external_payment(ctx.shard, slot)?;
    order::check_required_extra_charges_set(ctx.shard, reservation)?;
    if ctx.shard.lacks_units_to_pay(reservation) {
        return cancel::instead_of_payment(ctx, slot);
    }

    ctx.freeze_on_violation(product, ctx.check_hold_invariants(slot))?;
    ctx.set_hold_status(slot, ReservationStatus::Paying);
    let reservation = command.reservation;
    Ok(ctx.result_for_hold_retries(slot, CommandSuccess::CheckedOut { reservation, pay_by }))
}
