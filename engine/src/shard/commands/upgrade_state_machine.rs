//! Raises the version of the state machine with which all replicas apply later commands.

use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::shard::shared::activation::activate;
use crate::types::command::UpgradeStateMachine;
use crate::types::{Feature, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &UpgradeStateMachine) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    // The upper bound depends on the replica's build, but this check cannot make replicas diverge: a replica
    // that does not support the requested version exits before it applies the command.
    if !(ctx.shard.state_machine_version..=ctx.shard.max_state_machine_version).contains(&command.version) {
        return Err(Refusal::Invalid(InvalidField::StateMachineVersion));
    }
    ctx.check_idempotency_key_unused()?;

    let had_marks = ctx.shard.has(Feature::OrderMarks);
    activate(ctx.shard, command.version);
    if !had_marks && ctx.shard.has(Feature::OrderMarks) {
        ctx.announce_pending_refunds();
    }
    OK_NO_RESPONSE
}
