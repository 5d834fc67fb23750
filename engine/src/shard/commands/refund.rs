//! Refunds an order and optionally restocks its units.
//!
//! If the merchant collected the payment externally, the merchant also returns the money, and the refund is
//! only recorded here. A refund through the payment provider starts here and completes in `saga/refund.rs`.

use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::state::StorageSlot;
use crate::state::order::Order;
use crate::state::refund::{ProviderRefund, Refund as Record, RefundOrigin};
use crate::types::command::Refund;
use crate::types::view::OrderStatus;
use crate::types::{CommandSuccess, ConflictingStatus, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Refund) -> HandlerResult {
    let order_slot = ctx.shard.orders.find(command.order).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(order_slot);
    let status = order.status;
    let product = order.product;
    let is_unrefundable = has_nothing_to_refund(order);
    ctx.check_buyer_idempotency_key_limit(Some(order.buyer))?;
    let amount = validated_amount(order, command)?;
    ctx.check_idempotency_key_unused()?;
    if command.restock {
        ctx.check_none_frozen(&ctx.shard.sold_lines(order))?;
    }
    let is_duplicate = ctx.shard.refunds.find(command.id).is_some();
    if is_duplicate || is_unrefundable {
        return Err(Refusal::Conflict(ConflictingStatus::Order(status)));
    }
    if ctx.shard.orders.at(order_slot).provider_payment.is_some() {
        let refund = start_provider_refund(ctx, command, order_slot, amount);
        return Ok((CommandSuccess::RefundStarted(command.id), IdempotencyTarget::Refund(refund)));
    }
    if command.restock {
        let restock_result = ctx.restock_remaining_units(order_slot);
        ctx.freeze_on_violation(product, restock_result)?;
    }
    let refund = record_external_refund(ctx, command, order_slot, amount);
    Ok((CommandSuccess::Refunded(command.id), IdempotencyTarget::Refund(refund)))
}

/// Returns whether the order is cancelled, or its whole amount is refunded or being refunded. An order with a
/// zero amount counts as refundable until it has been refunded once.
fn has_nothing_to_refund(order: &Order) -> bool {
    let is_final = matches!(order.status, OrderStatus::Refunded | OrderStatus::Cancelled);
    is_final || (order.amount > 0 && order.refundable_amount() == 0)
}

/// Validates and returns the refund amount. Returns 0 if nothing is left to refund; [`run`] refuses that
/// case.
fn validated_amount(order: &Order, command: &Refund) -> Result<u64, Refusal> {
    let refundable = order.refundable_amount();
    let amount = command.amount.unwrap_or(refundable);
    if has_nothing_to_refund(order) {
        return Ok(0);
    }
    let is_free = order.amount == 0;
    if amount > refundable || (amount == 0 && !is_free) {
        return Err(Refusal::Invalid(InvalidField::Amount { expected: refundable }));
    }
    if command.restock && (amount != refundable || order.restocked) {
        return Err(Refusal::Invalid(InvalidField::Restock));
    }
    Ok(amount)
}

/// Starts a refund through the payment provider and deducts it from the refundable amount. The units stay
/// sold until the refund succeeds, because the buyer keeps the goods if the refund fails.
fn start_provider_refund(
    ctx: &mut ApplyContext<'_>,
    command: &Refund,
    order_slot: StorageSlot,
    amount: u64,
) -> StorageSlot {
    ctx.shard.change_provider_payment(order_slot, |payment| {
        payment.pending_refund_amount = payment.pending_refund_amount.saturating_add(amount)
    });
    let refunds_whole_remainder = command.amount.is_none() && ctx.is_state_machine_v2();
    let origin =
        if refunds_whole_remainder { RefundOrigin::Remainder(amount) } else { RefundOrigin::FixedAmount };
    let provider_refund = Some(Box::new(ProviderRefund::new(origin)));
    let id = command.id;
    let created_at = ctx.now();
    let restock = command.restock;
    let slot = ctx.shard.add_refund(Record {
        id,
        created_at,
        amount,
        order: order_slot,
        wants_restock: restock,
        provider_refund,
    });
    ctx.emit_refund_event(slot);
    slot
}

fn record_external_refund(
    ctx: &mut ApplyContext<'_>,
    command: &Refund,
    order_slot: StorageSlot,
    amount: u64,
) -> StorageSlot {
    ctx.shard.change_order(order_slot, |order| {
        order.set_refunded_amount(order.refunded_amount.saturating_add(amount));
        order.restocked |= command.restock;
    });
    let id = command.id;
    let created_at = ctx.now();
    let restock = command.restock;
    let slot = ctx.shard.add_refund(Record {
        id,
        created_at,
        amount,
        order: order_slot,
        wants_restock: restock,
        provider_refund: None,
    });
    ctx.emit_refund_event(slot);
    ctx.emit_order_event(order_slot);
    slot
}
