//! Raises the rules version for later batches.

use crate::shard::context::{ApplyContext, DONE_INTERNAL, HandlerResult};
use crate::types::command::ActivateRules;
use crate::types::{Field, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &ActivateRules) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    // Replicas with different maximum versions would diverge here, so a replica exits before it applies a
    // version that it does not support.
    if !(ctx.shard.rules..=ctx.shard.max_rules).contains(&command.version) {
        return Err(Refusal::Invalid(Field::Rules));
    }
    ctx.check_key_unused()?;
    ctx.shard.rules = command.version;
    DONE_INTERNAL
}
