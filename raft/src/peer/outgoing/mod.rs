//! Outgoing peer connections and the openraft network built on them.

mod append;
mod append_coalescing;
mod append_stream;
mod connection;
mod dial;
mod match_index;
mod network;
mod outage_log;
mod peer;
mod peer_pool;
mod pending_requests;
mod send_snapshot;
mod voter_instances;

pub(super) use dial::open_stream;
pub use match_index::MatchIndex;
pub use network::{NetworkFactory, RaftClient};
pub use peer::RefusedDialTimes;
pub use peer_pool::PeerPool;
