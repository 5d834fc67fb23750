//! Puts returned units of an order back on sale and stops counting them against the buyer's purchase limits.
//! Does not refund any money.

use crate::codec::OmittedIfDefault;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::command::ReturnUnits;
use crate::types::view::{CaptureStatus, ReturnView, ReturnViewExtension};
use crate::types::{CommandSuccess, ConflictingStatus, EventPayload, Feature, InvalidField, Refusal};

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

    let may_be_refunded = ctx.shard.has(Feature::MatchedReturns) && !command.extension.restocks_all;
    let awaited_units = if may_be_refunded { ctx.shard.awaited_returns(order_slot, index) } else { 0 };
    let matched_units = command.quantity.min(awaited_units);
    let quantity = command.quantity - matched_units;

    if quantity > 0 {
        let restock_result = ctx.restock_units(order.buyer, &[(product, quantity)]);
        ctx.freeze_on_violation(product, restock_result)?;
        ctx.shard.change_order(order_slot, |order| order.add_returned_units(index, quantity));
        ctx.shard.return_code_use_if_refunded(order_slot);
    }
    ctx.count_line_units(order_slot, index, matched_units, |extension| &mut extension.matched_units);
    if command.extension.restocks_all {
        ctx.shard.release_matched_units(order_slot, index, quantity);
    }

    let view = Box::new(ReturnView {
        id: command.id,
        other_product: OmittedIfDefault(command.product.0.clone().filter(|_| index > 0)),
        quantity,
        extension: ReturnViewExtension { matched_units },
        created_at: ctx.now(),
        order: ctx.shard.order_view(order_slot),
    });
    ctx.emit(|_| EventPayload::Return(view.clone()));
    Ok((CommandSuccess::Returned(view), IdempotencyTarget::Admin))
}
