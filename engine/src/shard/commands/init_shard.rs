//! Initializes an empty shard.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::InitShard;

/// Stores the secret that keys the shard's hashes, unless it already has one. A later leader may propose
/// another, so leaders must read the secret from the state.
pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &InitShard) -> HandlerResult {
    ctx.check_operator_key_limit()?;
    ctx.check_key_unused()?;
    ctx.shard.secret.get_or_insert(command.secret);
    OK_NO_RESPONSE
}
