//! Turns a reservation into an order after an external payment. The merchant collects such a payment itself,
//! instead of through this server's payment provider.

use super::order::{self, OrderPayment};
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::state::StorageSlot;
use crate::types::command::Confirm;
use crate::types::view::ReservationStatus;
use crate::types::{CommandSuccess, InvalidField, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Confirm) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let status = reservation.status;
    let product = reservation.product_slot;
    let price = reservation.price();
    if command.paid.amount != price.amount {
        return Err(Refusal::Invalid(InvalidField::Amount { expected: price.amount }));
    }
    if command.paid.currency != price.currency {
        return Err(Refusal::Invalid(InvalidField::Currency));
    }
    ctx.check_idempotency_key_unused()?;
    let success = (CommandSuccess::Confirmed(command.reservation), IdempotencyTarget::Reservation(slot));
    if status == ReservationStatus::Paid && is_paid_by(ctx, slot, command) {
        return Ok(success);
    }
    ctx.check_status(slot, &[ReservationStatus::Held, ReservationStatus::Paying])?;
    order::check_external_payment(ctx.shard, slot)?;
    order::check_required_extra_charges_set(ctx.shard, slot)?;
    order::check_order_id_unused(ctx.shard, command.order)?;
    let sell_result = ctx.check_hold_invariants(slot).and_then(|()| ctx.sell_held_units(slot));
    ctx.freeze_on_violation(product, sell_result)?;
    order::create(ctx, slot, command.order, OrderPayment::External(command.payment.clone()));
    Ok(success)
}

/// Returns whether the reservation in `slot` was already paid with this command's payment reference.
fn is_paid_by(ctx: &ApplyContext<'_>, slot: StorageSlot, command: &Confirm) -> bool {
    let order = ctx.shard.orders.get(ctx.shard.reservations.at(slot).order_slot);
    order.is_some_and(|order| order.payment_reference.as_ref() == Some(&command.payment))
}
