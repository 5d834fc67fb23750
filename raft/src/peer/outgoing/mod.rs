//! Outgoing peer connections and the openraft network built on them.

mod append;
mod append_coalescing;
mod append_stream;
mod dial;
mod link;
pub(crate) mod match_index;
mod network;
mod outage;
mod peer;
mod peers;
mod pending;
mod refused_dials;
mod send_snapshot;

pub use match_index::MatchIndex;
pub use network::{Network, NetworkFactory};
pub use peers::Peers;
pub use refused_dials::RefusedDialTimes;
