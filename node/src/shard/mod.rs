//! One node's replica of a shard: an actor that owns the state, admits requests while it leads and applies
//! committed entries.
//!
//! [`core`] makes all decisions, synchronously and without threads, clocks or I/O. [`actor`] performs its
//! actions, and [`state_machine`] passes committed entries from openraft to the actor.

pub mod actor;
pub mod clock;
pub mod clock_poller;
pub mod core;
pub mod hash_history;
pub mod inbox;
mod leader_clock;
pub mod leader_info;
pub mod message;
pub mod payment_admission;
pub mod reply;
pub mod request;
pub mod snapshot_trigger;
pub mod state_machine;
pub mod stats;

mod admission;
mod claims;
mod completion;
mod confirm;
mod inflight;
mod inflight_keys;
pub mod key_fence;
mod leader_state;
pub mod leadership_check;
mod parked;
mod prehashed;
mod proposer;
