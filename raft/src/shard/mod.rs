//! One node's replica of a shard: an actor that owns the state, admits requests while it leads and applies
//! committed entries.
//!
//! [`core`] makes all decisions, synchronously and without threads, clocks or I/O. [`actor`] performs its
//! actions, and [`state_machine`] passes committed entries from openraft to the actor.

pub mod actor;
pub mod clock;
pub mod core;
pub mod estimate;
pub mod gate;
pub mod hashes;
mod hearsay;
pub mod inbox;
pub mod machine;
pub mod message;
pub mod pace;
pub mod reply;
pub mod request;
pub mod standing;
pub mod stats;

mod admission;
mod confirm;
mod credit;
mod flights;
mod hashed;
mod landing;
mod lead;
mod parked;
mod proposer;
pub mod round;
pub mod settled;
mod twins;
