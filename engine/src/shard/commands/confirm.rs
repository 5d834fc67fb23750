//! Confirms an external payment, which the shop collected itself, and turns the reservation into an order.

use super::order::{self, OrderPayment};
use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult};
use crate::state::Slot;
use crate::types::command::Confirm;
use crate::types::view::ReservationStatus;
use crate::types::{Done, Field, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Confirm) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let (status, product, price) = (reservation.status, reservation.product, reservation.price());
    if command.paid.amount != price.amount {
        return Err(Refusal::Invalid(Field::Amount { expected: price.amount }));
    }
    if command.paid.currency != price.currency {
        return Err(Refusal::Invalid(Field::Currency));
    }
    ctx.check_idempotency_key_unused()?;
    let success = (Done::Confirmed(command.reservation), CommandTarget::Reservation(slot));
    if status == ReservationStatus::Paid && is_paid_by(ctx, slot, command) {
        return Ok(success);
    }
    ctx.check_status(slot, &[ReservationStatus::Held, ReservationStatus::Paying])?;
    order::check_external_payment(ctx.shard, slot)?;
    order::check_charges_set(ctx.shard, slot)?;
    order::check_id_unused(ctx.shard, command.order)?;
    let sold = ctx.check_hold(slot).and_then(|()| ctx.sell_units(slot));
    ctx.freeze_on_violation(product, sold)?;
    order::create(ctx, slot, command.order, OrderPayment::External(command.payment.clone()));
    Ok(success)
}

/// Returns whether the reservation in `slot` was already paid with this command's payment reference.
fn is_paid_by(ctx: &ApplyContext<'_>, slot: Slot, command: &Confirm) -> bool {
    let order = ctx.shard.orders.get(ctx.shard.reservations.at(slot).order);
    order.is_some_and(|order| order.payment_reference.as_ref() == Some(&command.payment))
}
