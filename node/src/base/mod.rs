//! Settings, and the types that every layer uses.

pub(crate) mod call_error;
pub(crate) mod config;
pub(crate) mod error;
pub mod handover;
pub mod log_entry;
pub mod peer_call;
pub(crate) mod placement;
pub(crate) mod prehashed_map;
#[cfg(test)]
#[path = "../../../raft/tests/raft/peer/support/random.rs"]
#[allow(dead_code, unreachable_pub, reason = "the peer tests use the remaining items")]
pub(crate) mod random;
pub mod randomness_beacon;
pub(crate) mod windowed_min;

/// The file in which a restore leaves the erasures and revocations to repeat.
pub(crate) const REPEATS_FILE: &str = "repeats";
/// The file with the erasures that the last compaction covered, so that a restart forgets none that is due.
pub(crate) const COMPACTED_FILE: &str = "compacted";
