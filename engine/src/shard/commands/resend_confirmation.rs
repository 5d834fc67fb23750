//! Requests an order's confirmation mail again.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::types::view::CaptureStatus;
use crate::types::{CommandSuccess, ConflictingStatus, EventPayload, OrderId, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, id: OrderId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(id).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    let order = ctx.shard.orders.at(slot);
    let conflict = if !order.can_be_withdrawn() {
        ConflictingStatus::Order(order.status)
    } else if ctx.shard.cancellation_of(order.product).is_some() {
        ConflictingStatus::SaleCancelled
    } else if order.capture_status() == CaptureStatus::Pending {
        ConflictingStatus::CapturePending(order.status)
    } else if ctx.shard.buyers.id(order.buyer).is_erased() {
        ConflictingStatus::BuyerErased
    } else {
        ctx.emit(|_| EventPayload::ConfirmationRequest(id));
        return Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin));
    };
    Err(Refusal::Conflict(conflict))
}
