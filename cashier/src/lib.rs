//! Connects a node to the payment saga: passes tasks to the saga, writes its reports to the shard logs and
//! admits payments according to provider capacity.
//!
//! This crate exists so that `raft` and `payment` do not depend on each other.

mod admission;
mod journal;
mod provider_handle;
mod worker;

pub use provider_handle::ProviderHandle;
pub use worker::PaymentWorker;
