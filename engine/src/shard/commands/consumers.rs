//! Manages the consumers of the event outbox. Each has a cursor: the sequence number of the last event that
//! it acknowledged.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::Acknowledge;
use crate::types::limits::CONSUMERS_MAX;
use crate::types::{ConsumerName, Field, Refusal};

/// Registers a consumer, which receives all later events. An existing consumer keeps its cursor.
pub(super) fn subscribe(ctx: &mut ApplyContext<'_>, consumer: &ConsumerName) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    let is_new = ctx.shard.consumer_cursor(consumer).is_none();
    if is_new && ctx.shard.consumers().count() >= CONSUMERS_MAX {
        return Err(Refusal::Invalid(Field::Consumers));
    }
    ctx.check_key_unused()?;
    if is_new {
        let sequence = ctx.shard.event_sequence;
        ctx.shard.set_cursor(consumer, sequence);
    }
    OK_NO_RESPONSE
}

/// Advances a consumer's cursor. It never moves back, so acknowledged events are not redelivered.
pub(super) fn acknowledge(ctx: &mut ApplyContext<'_>, command: &Acknowledge) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    if command.sequence > ctx.shard.event_sequence {
        return Err(Refusal::Invalid(Field::Sequence));
    }
    let cursor = ctx.shard.consumer_cursor(&command.consumer).ok_or(Refusal::NotFound)?;
    ctx.check_key_unused()?;
    if command.sequence > cursor {
        ctx.shard.set_cursor(&command.consumer, command.sequence);
    }
    OK_NO_RESPONSE
}

/// Removes a consumer, so that events are no longer retained for it.
pub(super) fn unsubscribe(ctx: &mut ApplyContext<'_>, consumer: &ConsumerName) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    ctx.shard.consumer_cursor(consumer).ok_or(Refusal::NotFound)?;
    ctx.check_key_unused()?;
    ctx.shard.outbox.remove_consumer(consumer, &mut ctx.shard.digest);
    OK_NO_RESPONSE
}
