//! Outgoing peer connections and the openraft network built on them.

mod append;
mod append_coalescing;
mod append_stream;
mod connection;
mod dial;
mod match_index;
mod network;
mod outage;
mod peer;
mod peers;
mod pending;
mod send_snapshot;

pub use match_index::MatchIndex;
pub use network::{NetworkFactory, RaftClient};
pub use peer::RefusedDialTimes;
pub use peers::PeerPool;
