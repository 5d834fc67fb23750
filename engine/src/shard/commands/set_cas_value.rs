//! Replaces a shard's compare-and-set (CAS) register: a versioned value that the server stores in the shard,
//! and that the shard treats as opaque bytes. The new version must be the current version plus one.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::CasRegister;
use crate::types::limits::CAS_REGISTER_BYTES_MAX;
use crate::types::{InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, new_register: &CasRegister) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if new_register.value.len() > CAS_REGISTER_BYTES_MAX {
        return Err(Refusal::Invalid(InvalidField::CasRegister));
    }
    ctx.check_idempotency_key_unused()?;
    let current_version = ctx.shard.cas_register.version;
    if new_register.version.checked_sub(1) != Some(current_version) {
        return Err(Refusal::RevisionMismatch { revision: current_version });
    }
    ctx.shard.set_cas_value(new_register.clone());
    OK_NO_RESPONSE
}
