//! Queues, waitlists and draws decide which buyers get scarce units. This module does the work that the
//! deterministic state machine cannot do, because it needs randomness, the network or another thread.
//!
//! - `task_channel` publishes the pending queue shuffles and draw steps of a shard that this node leads.
//! - `task_runner` performs those shuffles and steps.
//! - `randomness_beacon` fetches and verifies the public random value that decides a draw.
//! - `draw_proof` hashes and ranks a draw's entries, and builds the proof that lets anyone verify the result.
//! - `draw_proof_cache` builds or fetches the proofs that clients download.
//! - `local_reads` answers the polls of waiting buyers from a replica.
//! - `views` collects the state of all queues, draws and waitlists for metrics and statistics.

mod draw_proof;
pub(crate) mod draw_proof_cache;
pub(crate) mod local_reads;
mod randomness_beacon;
pub(crate) mod task_channel;
pub(crate) mod task_runner;
pub(crate) mod views;

pub use draw_proof::{build_proof, draw_manifest};
pub use randomness_beacon::{BeaconFetchStats, BeaconRelay, RandomnessBeacon};
