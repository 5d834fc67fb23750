//! Subscribes, acknowledges and unsubscribes outbox consumers.

use crate::shard::step::{About, Effect, Step};
use crate::vocabulary::command::Acknowledge;
use crate::vocabulary::limits::CONSUMERS_MAX;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::refusal::{Field, Refusal};
use crate::vocabulary::text::ConsumerName;

const DONE: Effect = Ok((Done::Internal, About::Operation));

/// Registers a consumer at the current sequence. An existing consumer keeps its cursor.
pub(super) fn subscribe(step: &mut Step<'_>, consumer: &ConsumerName) -> Effect {
    step.key_fits_operators()?;
    let is_new = step.shard.cursor(consumer).is_none();
    if is_new && step.shard.consumers().count() >= CONSUMERS_MAX {
        return Err(Refusal::Invalid(Field::Consumers));
    }
    step.key_is_free()?;
    if is_new {
        let sequence = step.shard.sequence;
        step.shard.set_cursor(consumer, sequence);
    }
    DONE
}

/// Advances a consumer's cursor. It never moves back, so acknowledged events are not redelivered.
pub(super) fn acknowledge(step: &mut Step<'_>, command: &Acknowledge) -> Effect {
    step.key_fits_operators()?;
    if command.sequence > step.shard.sequence {
        return Err(Refusal::Invalid(Field::Sequence));
    }
    let cursor = step.shard.cursor(&command.consumer).ok_or(Refusal::NotFound)?;
    step.key_is_free()?;
    if command.sequence > cursor {
        step.shard.set_cursor(&command.consumer, command.sequence);
    }
    DONE
}

/// Removes a consumer, so that events are no longer retained for it.
pub(super) fn unsubscribe(step: &mut Step<'_>, consumer: &ConsumerName) -> Effect {
    step.key_fits_operators()?;
    step.shard.cursor(consumer).ok_or(Refusal::NotFound)?;
    step.key_is_free()?;
    step.shard.remove_consumer(consumer);
    DONE
}
