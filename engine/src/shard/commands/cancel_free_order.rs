//! Lets a buyer give a free order back. It is a refund of nothing with a restock, which consumers already handle.

use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::refund;
use crate::state::orders::order::Order;
use crate::types::command::{CancelFreeOrder, Refund};
use crate::types::limits::CANCELLED_FREE_ORDERS_MAX;
use crate::types::{CommandSuccess, ConflictingStatus, Feature, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &CancelFreeOrder) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.find_order(command.order, command.buyer.as_ref()).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    let order = ctx.shard.orders.at(slot);
    let settings = ctx.shard.sale_of(order.product).settings();
    if order.amount > 0 || !settings.is_some_and(|settings| settings.buyers_cancel_free_orders) {
        return Err(Refusal::Conflict(ConflictingStatus::OrderNotCancellable));
    }
    if order.can_be_withdrawn() {
        let is_limited = command.buyer.is_some() && ctx.shard.has(Feature::FreeCancellationLimit);
        if is_limited && cancelled_count(ctx.shard, order) >= CANCELLED_FREE_ORDERS_MAX {
            return Err(Refusal::Conflict(ConflictingStatus::TooManyCancellations));
        }

        refund::run(
            ctx,
            &Refund {
                id: command.refund,
                order: command.order,
                amount: None,
                restock: true,
                lines: Default::default(),
                extension: Default::default(),
            },
        )?;
        ctx.shard.return_code_use_of_order(slot);
    }
    Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}

/// Counts the cancelled free orders of the same buyer and group as `order`.
fn cancelled_count(shard: &Shard, order: &Order) -> usize {
    let group_of = |order: &Order| shard.products.at(order.product).group_number;
    let own = shard.orders.of_buyer(order.buyer).map(|slot| shard.orders.at(slot));
    own.filter(|other| other.amount == 0 && !other.can_be_withdrawn() && group_of(other) == group_of(order))
        .count()
}
