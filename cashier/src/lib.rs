//! Connects a node to the payment saga: passes tasks to the saga, writes its reports to the shard logs and
//! admits payments according to provider capacity.
//!
//! This crate exists so that `raft` and `payment` do not depend on each other.

mod cashier;
mod gate;
mod journal;
mod till;

pub use cashier::Cashier;
pub use till::Till;
