//! Puts returned units of an order back on sale and stops counting them against the buyer's purchase limits.
//! Does not refund any money.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::returns::return_line;
use crate::types::command::ReturnUnits;
use crate::types::view::CaptureStatus;
use crate::types::{CommandSuccess, ConflictingStatus, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ReturnUnits) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let order_slot = ctx.shard.orders.find(command.order).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(order_slot);

    let lines = ctx.shard.sold_lines(order);
    let index = match &*command.product {
        Some(id) => lines.iter().position(|&(slot, _)| ctx.shard.products.at(slot).id == *id),
        None => (lines.len() == 1).then_some(0),
    };
    let index = index.ok_or(Refusal::Invalid(InvalidField::ReturnLine))?;
    let (product, returnable) = lines[index];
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

    Ok((CommandSuccess::Returned(return_line(ctx, order_slot, index, command)?), IdempotencyTarget::Admin))
}
