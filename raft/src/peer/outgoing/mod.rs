//! Outgoing peer connections and the openraft network built on them.

mod absent;
pub(crate) mod acknowledged;
mod answer;
mod append;
mod append_stream;
mod dial;
mod kept_back;
mod link;
mod network;
mod outage;
mod peer;
mod peers;
mod pending;
mod send_snapshot;

pub(crate) use absent::Absentees;
pub use network::{Network, Networks};
pub use peers::Peers;
