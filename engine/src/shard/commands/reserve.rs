//! Holds units for a buyer. A product without payment becomes an order immediately.

use super::attempt;
use super::order::{self, OrderPayment};
use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult};
use crate::state::annotations::Annotations;
use crate::state::reservation::Reservation;
use crate::state::stock::{self, Pool};
use crate::state::{InvariantViolation, NO_SLOT, Slot};
use crate::types::command::{Attempt, Reserve};
use crate::types::outcome::Done;
use crate::types::product::PaymentMode;
use crate::types::refusal::Refusal;
use crate::types::view::ReservationStatus;

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Reserve) -> HandlerResult {
    let secret = ctx.shard.secret.ok_or(Refusal::NotReady)?;
    let buyer = attempt::find_buyer(ctx.shard, &secret, command, ctx.buyer_hash);
    ctx.check_buyer_key_limit(buyer.slot)?;
    let attempt = Attempt::from(command);
    let product = attempt::find_product(ctx.shard, &secret, &attempt)?;
    ctx.check_key_unused()?;
    attempt::admit(ctx.shard, &attempt, product, buyer)?;
    match ctx.shard.products.at(product).description.payment {
        PaymentMode::External | PaymentMode::Provider => hold(ctx, command, product, buyer),
        PaymentMode::None => order_immediately(ctx, command, product, buyer),
    }
}

fn hold(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product: Slot,
    buyer: attempt::BuyerLookup,
) -> HandlerResult {
    let taken = take_units(ctx, command, product, Pool::Held);
    ctx.or_freeze(product, taken)?;
    let slot = insert_reservation(ctx, command, product, buyer);
    let expires_at = ctx.shard.reservations.at(slot).expires_at();
    ctx.shard.timers.arm(expires_at, slot);
    ctx.emit_reservation(slot);
    Ok((Done::Reserved(command.reservation), CommandTarget::Reservation(slot)))
}

pub(super) fn order_immediately(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product: Slot,
    buyer: attempt::BuyerLookup,
) -> HandlerResult {
    let taken = take_units(ctx, command, product, Pool::Sold);
    ctx.or_freeze(product, taken)?;
    let slot = insert_reservation(ctx, command, product, buyer);
    order::create(ctx, slot, command.order, OrderPayment::Free);
    Ok((Done::Ordered(command.reservation), CommandTarget::Reservation(slot)))
}

pub(super) fn take_units(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product: Slot,
    to: Pool,
) -> Result<(), InvariantViolation> {
    let mut stock = ctx.shard.products.at(product).stock;
    stock::move_units(&mut stock, Pool::Available, to, command.quantity)?;
    ctx.shard.products.change(product).set_stock(stock);
    Ok(())
}

/// Stores the reservation and adds it to the buyer's usage. The caller arms the timer.
pub(super) fn insert_reservation(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product: Slot,
    buyer: attempt::BuyerLookup,
) -> Slot {
    let shard = &mut *ctx.shard;
    let buyer = buyer.slot.unwrap_or_else(|| shard.buyers.add(buyer.hash, &command.buyer));
    let description = &shard.products.at(product).description;
    let price = description.price;
    let reservation = Reservation {
        id: command.reservation,
        sequence_or_expiry: shard.sequence + 1,
        created_at: shard.now,
        // The price and quantity limits keep this below 2^53. Saturate in case those limits change.
        amount: price.amount.saturating_mul(u64::from(command.quantity)),
        annotations: Annotations::new(command.reference.clone(), command.metadata.0.clone()),
        product,
        buyer,
        quantity: command.quantity,
        order: NO_SLOT,
        hold: u32::try_from(description.hold.0).unwrap_or(u32::MAX),
        currency: price.currency,
        status: ReservationStatus::Held,
    };
    let usage_key = shard.usage_key(product);
    let slot = shard.add_reservation(reservation);
    shard.buyers.add_units(buyer, usage_key, command.quantity);
    shard.buyers.link_live(buyer, usage_key, slot);
    slot
}
