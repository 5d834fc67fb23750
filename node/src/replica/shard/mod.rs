//! The state and logic of one shard replica. Each replica has one actor that runs this code.
//!
//! [`core`] applies committed Raft entries. While this node is the leader, it also decides which requests to
//! propose. It is synchronous and uses no threads, clocks or I/O. [`state_machine`] passes committed entries
//! from openraft to the actor's [`inbox`].

pub mod clock;
pub mod core;
pub mod duplicates;
pub mod inbox;
pub mod leader;
pub mod message;
pub mod refusals;
pub mod reply;
pub mod request;
pub mod snapshots;
pub mod state_hash_history;
pub mod state_machine;
pub mod stats;
