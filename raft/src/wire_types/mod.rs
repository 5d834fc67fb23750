//! Stable copies of openraft's types for storage and peer messages, so that an openraft upgrade cannot change
//! either format.
//!
//! Write-ahead log records are encoded manually instead (`log/record.rs`): their fields have fixed widths,
//! and each record starts with its own header instead of the codec's format byte.

mod ids;
mod membership;
mod snapshot;

pub(crate) use ids::{LogId, Vote};
pub(crate) use membership::{InvalidMembership, Membership, RaftMembership};
pub(crate) use snapshot::SnapshotMeta;
