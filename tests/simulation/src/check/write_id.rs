//! Identifies writes, so that acknowledgements can be matched with log entries.

use engine::command::Reserve;
use engine::{AdjustmentId, Command, Done, RefundId, ReservationId, ShardResponse};
use node::shard::request::ShardOp;

/// The kind and id of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WriteId {
    Reserved(ReservationId),
    Cancelled(ReservationId),
    Confirmed(ReservationId),
    /// The start of a numbered payment attempt at the provider.
    PaymentStarted(ReservationId, u8),
    Refunded(RefundId),
    Adjusted(AdjustmentId),
}

impl WriteId {
    /// Returns the write that a successfully applied command made.
    pub(super) fn from_outcome(command: &Command, done: &Done) -> Option<WriteId> {
        if let Some(reserve) = reserve_of_command(command) {
            return Some(WriteId::Reserved(reserve.reservation));
        }
        match done {
            Done::Cancelled(id) => Some(WriteId::Cancelled(*id)),
            Done::Confirmed(id) => Some(WriteId::Confirmed(*id)),
            Done::PaymentStarted { reservation, attempt } => {
                Some(WriteId::PaymentStarted(*reservation, *attempt))
            }
            Done::Refunded(id) | Done::RefundStarted(id) => Some(WriteId::Refunded(*id)),
            Done::Adjusted(adjustment) => Some(WriteId::Adjusted(adjustment.id)),
            _ => None,
        }
    }

    /// Returns the write that a response acknowledges.
    pub(super) fn from_response(command: &Command, response: &ShardResponse) -> Option<WriteId> {
        match (command, response) {
            (Command::Reserve(_) | Command::Purchase(_), ShardResponse::Reservation(view)) => {
                Some(WriteId::Reserved(view.id))
            }
            (Command::Cancel(_), ShardResponse::Reservation(view)) => Some(WriteId::Cancelled(view.id)),
            (Command::Confirm(_), ShardResponse::Reservation(view)) => Some(WriteId::Confirmed(view.id)),
            (Command::Pay(_), ShardResponse::Reservation(view)) => {
                let attempt = view.payment.as_ref().map_or(0, |payment| payment.attempt);
                Some(WriteId::PaymentStarted(view.id, attempt))
            }
            (Command::Refund(_), ShardResponse::Refund(view)) => Some(WriteId::Refunded(view.id)),
            (Command::AdjustStock(_) | Command::ChangeStock(_), ShardResponse::Adjustment(adjustment)) => {
                Some(WriteId::Adjusted(adjustment.id))
            }
            _ => None,
        }
    }
}

/// Returns the reservation that `command` requests, if any.
pub(super) fn reserve_of_command(command: &Command) -> Option<&Reserve> {
    match command {
        Command::Reserve(reserve) => Some(reserve),
        Command::Purchase(purchase) => Some(&purchase.reserve),
        _ => None,
    }
}

/// Returns the reservation that `op` requests, if any.
pub(super) fn reserve_of_op<K>(op: &ShardOp<K>) -> Option<&Reserve> {
    match op {
        ShardOp::Command(command, _) => reserve_of_command(command),
        ShardOp::Query(_) => None,
    }
}
