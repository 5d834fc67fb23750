//! Records a webhook event from the payment provider. Each distinct event triggers a poll of the payment
//! intent or refund that it names.

use crate::containers::{StorageSlot, hashing};
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::Refusal;
use crate::types::command::ProviderEvent;

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ProviderEvent) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;
    let event_hash = hashing::hash_text(&hash_key, &command.event);
    if let Some(refund) = command.refund {
        let refund_slot = ctx.shard.refunds.find(refund).ok_or(Refusal::NotFound)?;
        let refund = ctx.shard.refunds.at(refund_slot);
        let matches_reservation = ctx.shard.orders.at(refund.order).reservation == command.reservation;
        if !matches_reservation || refund.provider_refund.is_none() {
            return Err(Refusal::NotFound);
        }
        ctx.check_idempotency_key_unused()?;
        record_for_refund(ctx, refund_slot, event_hash);
    } else {
        let reservation_slot = ctx.shard.find_reservation(command.reservation, None)?;
        ctx.shard.sagas.find(command.reservation).ok_or(Refusal::NotFound)?;
        ctx.check_idempotency_key_unused()?;
        record_for_payment(ctx, reservation_slot, event_hash, command);
    }
    OK_NO_RESPONSE
}

/// Increments the event counter of the payment attempt that uses the event's intent. The increment triggers a
/// poll of that intent. If no attempt matches, or the event names no intent, the last attempt is used.
fn record_for_payment(
    ctx: &mut ApplyContext<'_>,
    reservation_slot: StorageSlot,
    event_hash: u64,
    command: &ProviderEvent,
) {
    ctx.shard.change_saga(reservation_slot, |saga| {
        let matching_attempt = saga
            .numbered_attempts()
            .find(|(_, payment)| command.intent.is_some() && payment.intent == command.intent);
        let attempt_number = matching_attempt.map_or(saga.last_attempt_number(), |(attempt, _)| attempt);
        if saga.seen_events.insert(event_hash)
            && let Some(payment) = saga.attempt_mut(attempt_number)
        {
            payment.event_counter.increment();
        }
    });
}

fn record_for_refund(ctx: &mut ApplyContext<'_>, refund_slot: StorageSlot, event_hash: u64) {
    let mut is_new = false;
    ctx.change_provider_refund(refund_slot, |refund| {
        is_new = refund.seen_events.insert(event_hash);
        if is_new {
            refund.event_counter.increment();
        }
    });
    // Request a sync if this shard may have reduced the refund's amount or recorded it as failed. A delayed
    // request from an earlier leader could still have created the original refund at the provider. Since
    // state machine version 2, a reduction or failure sets the order's `changes_at_provider`. Version 1 did
    // not set that field, so also check `failed_before_creation`.
    let refund = ctx.shard.refunds.at(refund_slot);
    if is_new
        && (ctx.shard.orders.at(refund.order).changes_at_provider().is_some()
            || refund.failed_before_creation())
    {
        ctx.request_payment_sync(refund.order);
    }
}
