//! Replaces a shard's compare-and-set (CAS) register: a versioned value that the server stores in the shard,
//! and that the shard treats as opaque bytes. The new version must be the current version plus one.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::types::command::CasRegister;
use crate::types::limits::CAS_REGISTER_BYTES_MAX;
use crate::types::{InvalidField, Refusal};

pub(super) fn run(ctx: &mut ApplyContext<'_>, cas_value: &CasRegister) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    if cas_value.value.len() > CAS_REGISTER_BYTES_MAX {
        return Err(Refusal::Invalid(InvalidField::CasRegister));
    }
    ctx.check_idempotency_key_unused()?;
    let current = ctx.shard.cas_register.version;
    if cas_value.version.checked_sub(1) != Some(current) {
        return Err(Refusal::RevisionMismatch { revision: current });
    }
    ctx.shard.set_cas_value(cas_value.clone());
    OK_NO_RESPONSE
}
