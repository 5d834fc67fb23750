//! Snapshot loading errors.

use crate::codec;
use crate::types::ShardId;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Error {
    #[error("failed to decode a snapshot chunk: {0}")]
    Codec(#[from] codec::Error),
    /// The snapshot's header or end marker is missing, or a section is out of order.
    #[error("snapshot chunks are missing or out of order")]
    OutOfOrder,
    #[error("the snapshot belongs to shard {found}, expected shard {expected}")]
    WrongShard { found: ShardId, expected: ShardId },
    #[error(
        "the snapshot needs rules version {found}, but this build supports 1 to {max_supported}; upgrade to a newer \
         flashsale"
    )]
    UnsupportedStateMachineVersion { found: u16, max_supported: u16 },
    #[error("a snapshot record refers to a missing record")]
    DanglingReference,
    #[error("two snapshot records have the same id")]
    DuplicateId,
    #[error("the snapshot's idempotency records are out of order")]
    IdempotencyOutOfOrder,
    #[error("the snapshot has missing or extra records")]
    CountMismatch,
    #[error("the snapshot's state hash is {found:016x}, expected {expected:016x}")]
    HashMismatch { found: u64, expected: u64 },
}
