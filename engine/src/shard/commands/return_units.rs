//! Puts returned units of an order back on sale and stops counting them against the buyer's purchase limits.
//! Does not refund any money.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::returns::{awaited_units, return_units};
use crate::types::command::ReturnUnits;
use crate::types::view::CaptureStatus;
use crate::types::{CommandSuccess, ConflictingStatus, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ReturnUnits) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let order_slot = ctx.shard.orders.find(command.order).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(order_slot);

    let lines = ctx.shard.sold_lines(order);
    let product = match &*command.product {
        Some(id) => ctx.shard.products.slot_of(id),
        None => (lines.len() == 1 && order.awaited_units().next().is_none()).then_some(order.product),
    };
    let product = product.ok_or(Refusal::Invalid(InvalidField::ReturnLine))?;
    let index = lines.iter().position(|&(slot, _)| slot == product);
    let awaited_units = awaited_units(ctx.shard, order, product);
    if index.is_none()
        && !order.optional.exchanges().iter().any(|it| it.from == ctx.shard.products.at(product).id)
    {
        return Err(Refusal::Invalid(InvalidField::ReturnLine));
    }
    let returnable = awaited_units + index.map_or(0, |index| lines[index].1);
    if !(1..=returnable).contains(&command.quantity) {
        return Err(Refusal::Invalid(InvalidField::ReturnQuantity { returnable }));
    }

    ctx.check_idempotency_key_unused()?;
    ctx.check_not_frozen(product)?;
    // Refuse the return while the card payment is not yet captured, because a failed capture cancels the
    // order.
    if order.capture_status() == CaptureStatus::Pending {
        return Err(Refusal::Conflict(ConflictingStatus::CapturePending(order.status)));
    }

    Ok((CommandSuccess::Returned(return_units(ctx, order_slot, product, command)?), IdempotencyTarget::Admin))
}
