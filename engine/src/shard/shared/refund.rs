//! Refunds an order and optionally restocks its units.
//!
//! If the merchant collected the payment externally, the merchant also returns the money, and the refund is
//! only recorded here. A refund through the payment provider starts here and completes in `saga/refund.rs`.

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::shard::{Shard, line_refunds};
use crate::state::orders::order::Order;
use crate::state::orders::refund::{ProviderRefund, Refund as Record, RefundOrigin};
use crate::types::command::{Refund, RestockOptions};
use crate::types::view::{CaptureStatus, OrderStatus};
use crate::types::{
    CommandSuccess, ConflictingStatus, Feature, InvalidField, OrderId, ProviderErrorCode, RefundId, Refusal,
};

/// The error of a refund that an operator has abandoned.
const ABANDONED_CODE: &str = "abandoned";

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Refund) -> HandlerResult {
    let order_slot = ctx.shard.orders.find(command.order).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(order_slot);
    let status = order.status;
    let product = order.product;
    let is_unrefundable = has_nothing_to_refund(order);

    ctx.check_buyer_idempotency_key_limit(Some(order.buyer))?;
    let refund = build_refund(ctx.shard, order_slot, command)?;
    ctx.check_idempotency_key_unused()?;
    if command.restock {
        ctx.check_none_frozen(&ctx.shard.sold_lines(order))?;
    }
    let is_duplicate = ctx.shard.refunds.find(command.id).is_some();
    if is_duplicate || is_unrefundable {
        return Err(Refusal::Conflict(ConflictingStatus::Order(status)));
    }

    // After a change of leader, the failed refund may exist all the same. The provider limits only a remainder.
    if refund.origin() == RefundOrigin::FixedAmount
        && refund.provider_refund.is_some()
        && order.is_refund_failed()
        && order.pending_sync_request().is_some()
    {
        return Err(Refusal::Conflict(ConflictingStatus::RefundFailureUnconfirmed));
    }
    if refund.provider_refund.is_some() {
        let slot = start_provider_refund(ctx, refund);
        return Ok((CommandSuccess::RefundStarted(command.id), IdempotencyTarget::Refund(slot)));
    }

    // A failed capture cancels the order, and could not undo a refund that is complete at once.
    if order.capture_status() == CaptureStatus::Pending {
        return Err(Refusal::Conflict(ConflictingStatus::CapturePending(status)));
    }
    if refund.restocks_whole_order() {
        let restock_result = ctx.restock_remaining_units(order_slot);
        ctx.freeze_on_violation(product, restock_result)?;
    }

    let slot = record_complete_refund(ctx, refund);
    Ok((CommandSuccess::Refunded(command.id), IdempotencyTarget::Refund(slot)))
}

/// Fails a refund whose outcome is unknown. If the provider makes it after all, a sync records it as a new refund.
pub(in crate::shard) fn abandon(ctx: &mut ApplyContext<'_>, order: OrderId, id: RefundId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.refunds.find(id).ok_or(Refusal::NotFound)?;
    let refund = ctx.shard.refund_view(slot);
    if refund.order != order {
        return Err(Refusal::NotFound);
    }
    ctx.check_idempotency_key_unused()?;

    if refund.extension.is_outcome_unknown {
        ctx.on_refund_failed(slot, &ProviderErrorCode::new(ABANDONED_CODE).expect("a valid code"));
    } else if refund.error.as_deref() != Some(ABANDONED_CODE) {
        return Err(Refusal::Conflict(ConflictingStatus::RefundOutcomeKnown(refund.status)));
    }
    OK_NO_RESPONSE
}

/// Returns whether the order is cancelled, or its whole amount is refunded or being refunded. An order with a
/// zero amount counts as refundable until it has been refunded once.
fn has_nothing_to_refund(order: &Order) -> bool {
    let is_final = matches!(order.status, OrderStatus::Refunded | OrderStatus::Cancelled);
    let is_free = order.amount == 0 || order.is_waived();
    is_final || (!is_free && order.refundable_amount() == 0 && !order.has_units_after_refunds())
}

/// Validates the command and returns its record. If nothing is left to refund, [`run`] refuses the command later.
fn build_refund(shard: &Shard, order_slot: StorageSlot, command: &Refund) -> Result<Record, Refusal> {
    let order = shard.orders.at(order_slot);
    let refundable = order.refundable_amount();
    let mut refund = Record {
        id: command.id,
        created_at: shard.now,
        amount: 0,
        order: order_slot,
        lines: Vec::new(),
        restock_options: RestockOptions { is_amount_expected: false, ..command.extension.clone() },
        wants_restock: command.restock,
        provider_refund: None,
    };
    if has_nothing_to_refund(order) {
        return Ok(refund);
    }

    let (mut fixed_amount, expected_amount) =
        if command.extension.is_amount_expected { (None, command.amount) } else { (command.amount, None) };
    if let Some(lines) = &*command.lines {
        let share = line_refunds::amount_of(&shard.order_view(order_slot), lines, refundable)?;
        fixed_amount = fixed_amount.or(share);
        refund.lines.clone_from(&lines.units);
    }
    refund.amount = fixed_amount.unwrap_or(refundable);
    if expected_amount.is_some_and(|expected| expected != refund.amount) {
        return Err(Refusal::AmountMismatch { amount: refund.amount });
    }

    if refund.amount > refundable || (refund.amount == 0 && refundable > 0 && refund.lines.is_empty()) {
        return Err(Refusal::Invalid(InvalidField::Amount { expected: refundable }));
    }
    if refund.restocks_whole_order() && (refund.amount != refundable || order.restocked) {
        return Err(Refusal::Invalid(InvalidField::Restock));
    }
    shard.check_exact_restock(order_slot, command)?;

    if refund.lines.is_empty() && refund.amount == refundable && order.line_refunds().is_some() {
        // Earlier refunds have decided whether their own units go back on sale.
        refund.lines = line_refunds::remaining_units(&shard.order_view(order_slot));
        refund.wants_restock &= !refund.lines.is_empty();
    }

    if order.provider_payment.is_some() && (refund.amount > 0 || refund.lines.is_empty()) {
        let origin = match fixed_amount {
            None if shard.has(Feature::PaymentSync) => RefundOrigin::Remainder(refund.amount),
            _ => RefundOrigin::FixedAmount,
        };
        refund.provider_refund = Some(Box::new(ProviderRefund::new(origin)));
    }

    Ok(refund)
}

/// Starts a refund through the payment provider and deducts it from the refundable amount. The units stay
/// sold until the refund succeeds, because the buyer keeps the goods if the refund fails.
fn start_provider_refund(ctx: &mut ApplyContext<'_>, refund: Record) -> StorageSlot {
    let Record { order, amount, .. } = refund;
    let has_lines = !refund.lines.is_empty();
    ctx.add_pending_amount(order, amount, &refund.lines);
    let slot = ctx.shard.add_refund(refund);
    ctx.update_refunded_lines(slot);
    ctx.emit_refund_event(slot);
    if has_lines {
        ctx.emit_line_change(order);
    }
    slot
}

/// Records a refund that the merchant has made, or that moves no money.
fn record_complete_refund(ctx: &mut ApplyContext<'_>, refund: Record) -> StorageSlot {
    let Record { order: order_slot, amount, .. } = refund;
    let is_restocked = refund.restocks_whole_order();
    let slot = ctx.shard.add_refund(refund);
    ctx.update_refunded_lines(slot);
    ctx.shard.change_order(order_slot, |order| {
        order.set_refunded_amount(order.refunded_amount.saturating_add(amount));
        order.restocked |= is_restocked;
    });
    ctx.shard.return_code_use_if_refunded(order_slot);
    ctx.emit_refund_event(slot);
    match ctx.shard.orders.at(order_slot).status {
        OrderStatus::Confirmed => ctx.emit_line_change(order_slot),
        _ => ctx.emit_order_event(order_slot),
    }
    slot
}
