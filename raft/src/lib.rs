//! Replication layer built on openraft: log store, peer transport and shard actors.
//!
//! - [`disk`], [`log`], [`snapshot`], [`data_dir`]: durable storage.
//! - [`peer`]: transport between nodes.
//! - [`shard`]: the actor that owns a shard's state and applies committed entries.
//! - [`route`]: routing of requests to the shard's leader.
//! - [`node`]: assembles these parts into a running node.
//! - [`members`]: membership of a shard's Raft group.
//! - [`changes`]: change notifications for local watchers.
//! - `fuzzing`: fuzz targets for the decoders (fuzzer only).
//! - `simulation`: hooks that replace the clock, threads and process exit (simulation only).

mod blocking;
pub mod call;
pub mod changes;
pub mod data_dir;
pub mod disk;
pub mod entry;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
#[cfg(feature = "planted")]
mod injected_bugs;
mod io_throttle;
pub mod log;
pub mod members;
pub mod node;
pub mod payment_tasks;
pub mod peer;
pub mod process;
pub mod product_cache;
mod remedy;
mod replacement_history;
pub mod restore;
pub mod route;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod samples;
pub mod shard;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod snapshot;
pub mod types;
mod windowed_min;
mod wire_types;
