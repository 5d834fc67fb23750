//! Snapshots: point-in-time copies of a shard's state, and their encoding.
//!
//! Taking a snapshot only clones pointers to page groups, so another thread can encode it while the shard
//! keeps running. Loading rebuilds all derived data and verifies the state hash.

mod audit;
mod capture;
mod chunks;
mod error;
mod format;
mod load;
mod restore;
mod rows;
mod views;

pub use audit::{
    FIRST_MAX, Fault, First, Mismatch, OpenAlarm, OpenAlarms, PaymentAudit, Payments, ProductAudit, Takings,
};
pub use capture::Capture;
pub use error::Error;
pub use load::Loader;
