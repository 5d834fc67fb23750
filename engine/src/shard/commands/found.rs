//! Initializes an empty shard.

use crate::shard::step::{About, Effect, Step};
use crate::vocabulary::command::Found;
use crate::vocabulary::outcome::Done;

/// Keeps the first secret. A later leader that proposes another one reads the actual secret from the state.
pub(super) fn run(step: &mut Step<'_>, command: &Found) -> Effect {
    step.key_fits_operators()?;
    step.key_is_free()?;
    step.shard.secret.get_or_insert(command.secret);
    Ok((Done::Internal, About::Operation))
}
