//! Extracts the reservation attempt from a command or operation.

use engine::Command;
use engine::command::Reserve;
use node::shard::request::ShardOp;

/// Returns the reservation that `command` requests, if any.
pub(crate) fn from_command(command: &Command) -> Option<&Reserve> {
    match command {
        Command::Reserve(reserve) => Some(reserve),
        Command::Purchase(purchase) => Some(&purchase.reserve),
        _ => None,
    }
}

/// Returns the reservation that `op` requests, if any.
pub(crate) fn from_op<K>(op: &ShardOp<K>) -> Option<&Reserve> {
    match op {
        ShardOp::Command(command, _) => from_command(command),
        ShardOp::Query(_) => None,
    }
}
