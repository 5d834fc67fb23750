//! Storage and transport for openraft. Each shard is one Raft group. Log entries and snapshots are opaque
//! bytes to this crate.
//!
//! - [`disk`], [`log`], [`snapshot`], [`tombstone`], [`data_dir`]: durable storage.
//! - [`peer`]: transport between nodes.
//! - [`members`], [`replacement_history`]: the current and former members of a Raft group.

pub mod blocking;
pub mod data_dir;
pub mod disk;
pub mod fatal_exit;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod instance_id;
pub mod io_throttle;
pub mod log;
pub mod members;
pub mod operator_advice;
pub mod peer;
pub mod replacement_history;
#[cfg(feature = "fuzzing")]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
pub mod sample_messages;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod snapshot;
pub mod tombstone;
pub mod types;
mod wire_types;
