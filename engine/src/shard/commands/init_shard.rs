//! Initializes an empty shard.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::InitShard;

/// Stores the secret that keys the shard's hashes. The first secret wins, so a leader must read it from the
/// state instead of using the secret that it proposed.
pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &InitShard) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.secret.get_or_insert(command.secret);
    OK_NO_RESPONSE
}
