//! Outgoing peer connections and the openraft network built on them.

mod append;
mod append_coalescing;
mod append_stream;
mod dial;
mod link;
mod match_index;
mod network;
mod outage;
mod peer;
mod peers;
mod pending;
mod send_snapshot;

pub use match_index::MatchIndex;
pub use network::{Network, NetworkFactory};
pub use peer::RefusedDialTimes;
pub use peers::Peers;
