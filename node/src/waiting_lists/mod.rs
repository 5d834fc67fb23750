//! Fair access decides which buyers get scarce units, through queues (waiting rooms), waitlists and draws
//! (lotteries). This module has the parts that the engine cannot do, because they need randomness, the
//! network or another thread.
//!
//! - `task_channel`: the tasks that a leader's inventory actor publishes.
//! - `task_runner`: performs the tasks, which are shuffles and the steps of draws.
//! - `beacon`: fetches and verifies the randomness of a draw.
//! - `proof`: converts a draw's state to its commitment, ranking and proof.
//! - `proof_cache`: builds or fetches the proofs that clients download.
//! - `local_reads`: answers the polls of waiting buyers from a replica.
//! - `views`: the state of all queues, draws and waitlists, for metrics and statistics.

mod beacon;
pub(crate) mod local_reads;
mod proof;
pub(crate) mod proof_cache;
pub(crate) mod task_channel;
pub(crate) mod task_runner;
pub(crate) mod views;

pub use beacon::{Beacon, BeaconFetchStats, BeaconRelay};
pub use proof::{build_proof, draw_manifest};
