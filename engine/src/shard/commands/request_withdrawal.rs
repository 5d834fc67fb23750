//! Records a buyer's request to withdraw from an order. The operator decides on the refund.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::{BuyerId, CommandSuccess, ConflictingStatus, EventPayload, OrderId, Refusal};

pub(in crate::shard) fn run(
    ctx: &mut ApplyContext<'_>,
    id: OrderId,
    buyer: Option<&BuyerId>,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.find_order(id, buyer).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    let order = ctx.shard.orders.at(slot);
    let now = ctx.now();
    if order.optional.sale().withdrawal_requested_at.is_none() {
        if !order.can_be_withdrawn() {
            return Err(Refusal::Conflict(ConflictingStatus::Order(order.status)));
        }
        ctx.shard.change_order(slot, |order| {
            order.optional.change_sale(|sale| sale.withdrawal_requested_at = Some(now));
        });
        ctx.emit(|shard| EventPayload::Withdrawal(Box::new(shard.order_view(slot))));
    }
    Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}
