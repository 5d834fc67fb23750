//! Raises the rules version for later batches.

use crate::shard::step::{About, Effect, Step};
use crate::vocabulary::command::ActivateRules;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::refusal::{Field, Refusal};

pub(super) fn run(step: &mut Step<'_>, command: &ActivateRules) -> Effect {
    step.key_fits_operators()?;
    // Replicas with different maximum versions would diverge here, so a replica exits before it applies a
    // version that it does not support.
    if !(step.shard.rules..=step.shard.known_rules).contains(&command.version) {
        return Err(Refusal::Invalid(Field::Rules));
    }
    step.key_is_free()?;
    step.shard.rules = command.version;
    Ok((Done::Internal, About::Operation))
}
