//! Applies the reported result of a call to the payment provider. A report that does not match the payment
//! saga's state is refused.

use crate::containers::StorageSlot;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::saga::{ObservedPayment, PaymentTaskReport, ProviderResult};
use crate::types::view::OrderStatus;
use crate::types::{ConflictingStatus, OrderId, RefundId, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &PaymentTaskReport) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if let ProviderResult::PaymentObserved(payment) = &command.result {
        return apply_sync_result(ctx, command, payment.order, Some(payment));
    }
    if let ProviderResult::PaidInTestMode(order) = command.result {
        return apply_sync_result(ctx, command, order, None);
    }
    match refund_id(&command.result) {
        Some(refund) => apply_refund_result(ctx, command, refund),
        None => apply_payment_result(ctx, command),
    }
}

fn apply_payment_result(ctx: &mut ApplyContext<'_>, command: &PaymentTaskReport) -> HandlerResult {
    let reservation_slot = ctx.shard.find_reservation(command.reservation, None)?;
    let saga = ctx.shard.sagas.find(command.reservation).ok_or(Refusal::NotFound)?;
    saga.attempt(command.attempt).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    let status = ctx.shard.reservations.at(reservation_slot).status;
    let transition = ctx.apply_report(reservation_slot, command);
    transition.map_err(|_| Refusal::Conflict(ConflictingStatus::Reservation(status)))?;
    OK_NO_RESPONSE
}

fn apply_refund_result(
    ctx: &mut ApplyContext<'_>,
    command: &PaymentTaskReport,
    refund: RefundId,
) -> HandlerResult {
    let refund_slot = ctx.shard.refunds.find(refund).ok_or(Refusal::NotFound)?;
    let order_slot = ctx.shard.refunds.at(refund_slot).order;
    let status = check_report_matches_order(ctx, command, order_slot)?;
    let transition = ctx.announcing_marks(order_slot, |ctx| ctx.apply_refund_report(refund_slot, command));
    transition.map_err(|_| Refusal::Conflict(ConflictingStatus::Order(status)))?;
    OK_NO_RESPONSE
}

/// `payment` is `None` if the provider could not show it, because it is in test mode.
fn apply_sync_result(
    ctx: &mut ApplyContext<'_>,
    command: &PaymentTaskReport,
    order: OrderId,
    payment: Option<&ObservedPayment>,
) -> HandlerResult {
    let order_slot = ctx.shard.orders.find(order).ok_or(Refusal::NotFound)?;
    let status = check_report_matches_order(ctx, command, order_slot)?;
    let transition = ctx.announcing_marks(order_slot, |ctx| match payment {
        Some(payment) => ctx.apply_payment_sync(order_slot, payment, &command.marks, command.last_seen_event),
        None => ctx.end_sync_of_test_payment(order_slot, command.last_seen_event),
    });
    transition.map_err(|_| Refusal::Conflict(ConflictingStatus::Order(status)))?;
    OK_NO_RESPONSE
}

/// Checks that the report is about the payment of this order, and returns the order's status.
fn check_report_matches_order(
    ctx: &ApplyContext<'_>,
    command: &PaymentTaskReport,
    order_slot: StorageSlot,
) -> Result<OrderStatus, Refusal> {
    let order = ctx.shard.orders.at(order_slot);
    let matching_payment =
        order.provider_payment.as_ref().filter(|payment| payment.attempt_number == command.attempt);
    if matching_payment.is_none() || order.reservation != command.reservation {
        return Err(Refusal::NotFound);
    }
    ctx.check_idempotency_key_unused()?;
    Ok(order.status)
}

fn refund_id(result: &ProviderResult) -> Option<RefundId> {
    match result {
        ProviderResult::RefundCreated(refund, _)
        | ProviderResult::RefundSucceeded(refund)
        | ProviderResult::RefundReduced(refund, _)
        | ProviderResult::RefundUnchanged(refund)
        | ProviderResult::RefundUnknown(refund)
        | ProviderResult::RefundFailed(refund, _) => Some(*refund),
        _ => None,
    }
}
