//! The state and logic of one shard replica. Each replica has one actor that runs this code.
//!
//! [`core`] applies committed Raft entries. While this node is the leader, it also decides which requests to
//! propose. It is synchronous and uses no threads, clocks or I/O. [`state_machine`] passes committed entries
//! from openraft to the actor's [`inbox`].
//!
//! | Folder | Job |
//! |---|---|
//! | [`leader`] | Takes a request from admission to its reply. Its state ends with the term. |
//! | [`refusals`] | Makes a refusal safe to send without a log entry. |
//! | [`duplicates`] | Keeps the copies of one request from getting different results. |
//! | [`clock`] | Log time, on the leader and as its followers estimate it. |
//! | [`snapshots`] | Decides when to take a snapshot. |

pub mod clock;
pub mod core;
pub mod duplicates;
pub mod inbox;
pub mod leader;
pub(crate) mod lineup;
pub mod message;
pub mod refusals;
pub mod reply;
pub mod request;
pub mod snapshots;
pub mod state_hash_history;
pub mod state_machine;
pub mod stats;
