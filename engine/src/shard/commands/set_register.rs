//! Replaces the shard's register by compare-and-set. The register is a versioned value that the shard stores
//! for the node, and that the engine does not interpret.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::Register;
use crate::types::limits::REGISTER_BYTES_MAX;
use crate::types::{Field, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, register: &Register) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if register.value.len() > REGISTER_BYTES_MAX {
        return Err(Refusal::Invalid(Field::Register));
    }
    ctx.check_idempotency_key_unused()?;
    let current = ctx.shard.register.version;
    if register.version.checked_sub(1) != Some(current) {
        return Err(Refusal::RevisionMismatch { revision: current });
    }
    ctx.shard.set_register(register.clone());
    OK_NO_RESPONSE
}
