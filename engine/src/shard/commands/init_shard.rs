//! Initializes an empty shard.

use crate::shard::context::{ApplyContext, DONE_INTERNAL, HandlerResult};
use crate::types::command::InitShard;

/// Keeps the first secret. A later leader that proposes another one reads the actual secret from the state.
pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &InitShard) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    ctx.check_key_unused()?;
    ctx.shard.secret.get_or_insert(command.secret);
    DONE_INTERNAL
}
