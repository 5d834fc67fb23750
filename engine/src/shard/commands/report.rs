//! Applies a report: the result of a call to the payment provider. Refuses it if it does not match the
//! payment saga's state.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::saga::{ProviderResult, TaskReport};
use crate::types::{ConflictState, RefundId, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &TaskReport) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    match refund_id(&command.result) {
        Some(refund) => report_refund(ctx, command, refund),
        None => report_payment(ctx, command),
    }
}

fn report_payment(ctx: &mut ApplyContext<'_>, command: &TaskReport) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, None)?;
    let saga = ctx.shard.sagas.find(command.reservation).ok_or(Refusal::NotFound)?;
    saga.get(command.attempt).ok_or(Refusal::NotFound)?;
    ctx.check_key_unused()?;
    let status = ctx.shard.reservations.at(slot).status;
    let transition = ctx.apply_report(slot, command);
    transition.map_err(|_| Refusal::Conflict(ConflictState::Reservation(status)))?;
    OK_NO_RESPONSE
}

fn report_refund(ctx: &mut ApplyContext<'_>, command: &TaskReport, refund: RefundId) -> HandlerResult {
    let slot = ctx.shard.refunds.find(refund).ok_or(Refusal::NotFound)?;
    let order = ctx.shard.orders.at(ctx.shard.refunds.at(slot).order);
    let charge = order.charge.as_ref().filter(|charge| charge.attempt == command.attempt);
    if charge.is_none() || order.reservation != command.reservation {
        return Err(Refusal::NotFound);
    }
    let status = order.status;
    ctx.check_key_unused()?;
    let transition = ctx.apply_refund_report(slot, command);
    transition.map_err(|_| Refusal::Conflict(ConflictState::Order(status)))?;
    OK_NO_RESPONSE
}

fn refund_id(result: &ProviderResult) -> Option<RefundId> {
    match result {
        ProviderResult::RefundCreated(refund, _)
        | ProviderResult::RefundSucceeded(refund)
        | ProviderResult::RefundUnchanged(refund)
        | ProviderResult::RefundFailed(refund, _) => Some(*refund),
        _ => None,
    }
}
