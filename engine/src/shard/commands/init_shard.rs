//! Initializes an empty shard.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::InitShard;

/// Stores the secret key with which the shard hashes client input, unless the shard already has one. The key
/// that a leader proposes may therefore be ignored, so the leader must read the actual key back from the
/// shard.
pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &InitShard) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    ctx.shard.hash_key.get_or_insert(command.secret);
    OK_NO_RESPONSE
}
