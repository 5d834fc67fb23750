//! Reserves units for a buyer. If the product needs no payment, the reservation becomes an order immediately.

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::order::OrderPayment;
use crate::shard::shared::reservation_checks::BuyerLookup;
use crate::shard::shared::reserve::insert_reservation;
use crate::shard::shared::{cart_checks, order, reservation_checks};
use crate::state::products::stock::StockCounter;
use crate::types::command::{ReservationAttempt, Reserve};
use crate::types::{CommandSuccess, PaymentMode, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Reserve) -> HandlerResult {
    let (product_slot, buyer_lookup) = check_request(ctx, &ReservationAttempt::from(command))?;

    let reordered = command
        .is_cart()
        .then(|| cart_checks::with_paying_line_first(ctx.shard, command, product_slot))
        .flatten();
    let (command, product_slot) =
        reordered.as_ref().map_or((command, product_slot), |(cart, slot)| (cart, *slot));

    if ctx.shard.products.at(product_slot).terms.payment_mode == PaymentMode::None {
        return order_immediately(ctx, command, product_slot, buyer_lookup);
    }

    let slot = insert_reservation(ctx, command, product_slot, buyer_lookup, StockCounter::Held)?;
    let expires_at = ctx.shard.reservations.at(slot).expires_at();
    ctx.shard.arm_timer(expires_at, slot);

    ctx.emit_new_hold_event(slot, command, false);
    Ok(ctx.result_for_hold_retries(slot, CommandSuccess::Reserved(command.reservation)))
}

/// Checks a reservation request and its idempotency key. Returns the product's storage index and the buyer.
#[inline(always)]
pub(super) fn check_request(
    ctx: &ApplyContext<'_>,
    request: &ReservationAttempt<'_>,
) -> Result<(StorageSlot, BuyerLookup), Refusal> {
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;
    let buyer_lookup = reservation_checks::find_buyer(ctx.shard, &hash_key, request.reserve, ctx.buyer_hash);
    ctx.check_buyer_idempotency_key_limit(buyer_lookup.slot)?;
    let product_slot = reservation_checks::find_product(ctx.shard, &hash_key, request)?;
    ctx.check_idempotency_key_unused()?;
    reservation_checks::check_reservable(ctx.shard, request, product_slot, buyer_lookup)?;
    Ok((product_slot, buyer_lookup))
}

pub(super) fn order_immediately(
    ctx: &mut ApplyContext<'_>,
    command: &Reserve,
    product_slot: StorageSlot,
    buyer_lookup: BuyerLookup,
) -> HandlerResult {
    let slot = insert_reservation(ctx, command, product_slot, buyer_lookup, StockCounter::Sold)?;
    if command.extras.as_ref().is_some_and(|extras| *extras.is_email_trusted) {
        ctx.shard.change_reservation(slot, |hold| {
            hold.optional.change_sale(|sale| sale.is_email_trusted.0 = true)
        });
    }
    order::create(ctx, slot, command.order, OrderPayment::Free);
    Ok((CommandSuccess::Ordered(command.reservation), IdempotencyTarget::Reservation(slot)))
}
