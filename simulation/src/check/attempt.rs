//! Extracts the reservation attempt from a command or operation.

use engine::Command;
use engine::command::Reserve;
use raft::shard::request::Ask;

/// Returns the reservation that `command` requests, if any.
pub(crate) fn wanted(command: &Command) -> Option<&Reserve> {
    match command {
        Command::Reserve(reserve) => Some(reserve),
        Command::Purchase(purchase) => Some(&purchase.reserve),
        _ => None,
    }
}

/// Returns the reservation that `op` requests, if any.
pub(crate) fn asked<K>(ask: &Ask<K>) -> Option<&Reserve> {
    match ask {
        Ask::Command(command, _) => wanted(command),
        Ask::Query(_) => None,
    }
}
