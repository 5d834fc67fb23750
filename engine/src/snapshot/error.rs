//! Snapshot loading errors.

use crate::codec;
use crate::types::ShardId;

/// An error loading a snapshot.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Error {
    /// A chunk failed to decode.
    #[error("failed to decode a snapshot chunk: {0}")]
    Codec(#[from] codec::Error),
    /// The header or the end is missing, or a section is out of order.
    #[error("snapshot chunks are missing or out of order")]
    OutOfOrder,
    /// The snapshot belongs to another shard.
    #[error("the snapshot belongs to shard {found}, expected shard {expected}")]
    WrongShard {
        /// The snapshot's shard.
        found: ShardId,
        /// The shard being loaded.
        expected: ShardId,
    },
    /// The snapshot uses a rules version that this build does not support.
    #[error(
        "the snapshot needs rules version {found}, but this build supports 1 to {known}; upgrade to a newer \
         flashsale"
    )]
    UnknownRules {
        /// The snapshot's rules version.
        found: u16,
        /// The newest supported version.
        known: u16,
    },
    /// A record refers to a missing record.
    #[error("a snapshot record refers to a missing record")]
    DanglingReference,
    /// Two records have the same id.
    #[error("two snapshot records have the same id")]
    Duplicate,
    /// The idempotency records are not in creation order.
    #[error("the snapshot's idempotency records are out of order")]
    Unordered,
    /// The record counts differ from those in the end section.
    #[error("the snapshot has missing or extra records")]
    CountMismatch,
    /// The hash of the loaded state differs from the recorded one.
    #[error("the snapshot's state hash is {found:016x}, expected {expected:016x}")]
    HashMismatch {
        /// The hash of the loaded state.
        found: u64,
        /// The recorded hash.
        expected: u64,
    },
}
