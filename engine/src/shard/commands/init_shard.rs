//! Initializes an empty shard.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::InitShard;

/// Stores the secret key for the shard's hashes, unless the shard already has one. A leader's proposed secret
/// may therefore be ignored, so the leader must read the actual secret back from the shard.
pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &InitShard) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.secret.get_or_insert(command.secret);
    OK_NO_RESPONSE
}
