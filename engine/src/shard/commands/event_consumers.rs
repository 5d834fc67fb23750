//! Handles the commands for consumers of a shard's events, such as webhooks. Each consumer has a cursor: the
//! sequence number of the last event that it acknowledged.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::{AcknowledgeEvents, ReplayEvents};
use crate::types::limits::EVENT_CONSUMERS_MAX;
use crate::types::{ConsumerName, Feature, InvalidField, Refusal};

/// Registers a consumer, which receives all later events. An existing consumer keeps its cursor.
pub(in crate::shard) fn subscribe(ctx: &mut ApplyContext<'_>, consumer: &ConsumerName) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let is_new = ctx.shard.consumer_cursor(consumer).is_none();
    if is_new && ctx.shard.consumers().count() >= EVENT_CONSUMERS_MAX {
        return Err(Refusal::Invalid(InvalidField::Consumers));
    }
    ctx.check_idempotency_key_unused()?;
    if is_new {
        let sequence = ctx.shard.event_sequence;
        // Events are written to disk (journaled) only while the shard has a consumer. This is the first
        // consumer, so record where the journal starts.
        if ctx.shard.has(Feature::Journal) && !ctx.shard.outbox.has_consumers() {
            ctx.shard
                .outbox
                .change_journal_state(&mut ctx.shard.digest, |journal| journal.start_sequence = sequence);
        }
        ctx.shard.set_consumer_cursor(consumer, sequence);
    }
    OK_NO_RESPONSE
}

/// Advances a consumer's cursor. An acknowledgement never moves the cursor back, so acknowledged events are
/// not redelivered. An acknowledgement from before the latest [`replay`] is ignored.
pub(in crate::shard) fn acknowledge(
    ctx: &mut ApplyContext<'_>,
    command: &AcknowledgeEvents,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if command.sequence > ctx.shard.event_sequence {
        return Err(Refusal::Invalid(InvalidField::Sequence));
    }
    let cursor = ctx.shard.consumer_cursor(&command.consumer).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    if command.sequence > cursor && *command.replay_count == ctx.shard.replay_count(&command.consumer) {
        ctx.shard.set_consumer_cursor(&command.consumer, command.sequence);
    }
    OK_NO_RESPONSE
}

/// Moves a consumer's cursor in either direction, and invalidates the acknowledgements that are in flight.
pub(in crate::shard) fn replay(
    ctx: &mut ApplyContext<'_>,
    ReplayEvents { consumer, sequence }: &ReplayEvents,
) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if *sequence > ctx.shard.event_sequence {
        return Err(Refusal::Invalid(InvalidField::Sequence));
    }
    ctx.shard.consumer_cursor(consumer).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.set_consumer_cursor(consumer, *sequence);
    ctx.shard.outbox.change_journal_state(&mut ctx.shard.digest, |journal| {
        let count = journal.replay_counts.entry(consumer.clone()).or_default();
        *count = count.wrapping_add(1);
    });
    OK_NO_RESPONSE
}

/// Removes a consumer, so that events are no longer retained for it.
pub(in crate::shard) fn unsubscribe(ctx: &mut ApplyContext<'_>, consumer: &ConsumerName) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.shard.consumer_cursor(consumer).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.outbox.remove_consumer(consumer, &mut ctx.shard.digest);
    OK_NO_RESPONSE
}
