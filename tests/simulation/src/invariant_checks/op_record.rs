//! A client operation and its result.

use engine::{Command, CommandResult, Refusal, ReservationId, ScopedIdempotencyKey, ShardId, ShardResponse};
use node::replica::shard::request::ShardOp;

use super::write_id::{WriteId, reservation_request_of_op};
use crate::machine::ClientResult;

/// One transmission of an operation. Each retry has its own record.
#[derive(Clone, Debug)]
pub(crate) struct OpRecord {
    pub(crate) shard: ShardId,
    pub(crate) op: ShardOp,
    /// When the client sent the request, in simulated milliseconds.
    pub(crate) invoked_at: u64,
    /// When the request reached the node's machine, even if the node was paused.
    pub(crate) arrived_at: Option<u64>,
    pub(crate) completed_at: Option<u64>,
    pub(crate) result: Option<ClientResult>,
}

impl OpRecord {
    #[cfg(test)]
    pub(super) fn completed(op: ShardOp, result: ClientResult) -> OpRecord {
        OpRecord {
            shard: ShardId(0),
            op,
            invoked_at: 0,
            arrived_at: Some(0),
            completed_at: Some(0),
            result: Some(result),
        }
    }

    pub(crate) fn scoped_key(&self) -> Option<&ScopedIdempotencyKey> {
        match &self.op {
            ShardOp::Command(_, scoped_key) => scoped_key.as_ref(),
            ShardOp::Query(_) => None,
        }
    }

    /// Returns the id of the reservation that this request would create.
    pub(crate) fn intended_reservation_id(&self) -> Option<ReservationId> {
        reservation_request_of_op(&self.op).map(|reserve| reserve.reservation)
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        match &self.result {
            Some(ClientResult::Answered(CommandResult::Refused(refusal))) => Some(refusal),
            _ => None,
        }
    }

    /// Returns the id of the write that this request would cause. The id distinguishes the request from
    /// others with the same idempotency key.
    pub(crate) fn intended_write_id(&self) -> Option<WriteId> {
        match &self.op {
            ShardOp::Command(Command::AdjustStock(adjust), _) => Some(WriteId::Adjusted(adjust.id)),
            ShardOp::Command(Command::ChangeStock(change), _) => Some(WriteId::Adjusted(change.id)),
            ShardOp::Command(Command::Refund(refund), _) => Some(WriteId::Refunded(refund.id)),
            ShardOp::Command(Command::ReturnUnits(units), _) => Some(WriteId::Returned(units.id)),
            _ => self.intended_reservation_id().map(WriteId::Reserved),
        }
    }

    /// Returns the write that the response acknowledged, if any.
    pub(crate) fn acknowledged_write_id(&self) -> Option<WriteId> {
        match &self.op {
            ShardOp::Command(command, _) => WriteId::from_response(command, self.response()?),
            ShardOp::Query(_) => None,
        }
    }

    pub(crate) fn response(&self) -> Option<&ShardResponse> {
        match &self.result {
            Some(ClientResult::Answered(CommandResult::Done { response, .. })) => Some(response),
            _ => None,
        }
    }
}
