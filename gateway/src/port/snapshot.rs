//! Shard snapshot downloads.

use std::io;

use bytes::Bytes;
use futures_util::stream::BoxStream;

/// A shard's snapshot file, as a stream.
pub struct ShardSnapshot {
    /// Last log index included in the snapshot.
    pub index: u64,
    /// Size of the file.
    pub bytes: u64,
    /// Content of the file. The receiver verifies the embedded checksums.
    pub content: BoxStream<'static, io::Result<Bytes>>,
}

/// Error exporting a shard's snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotExportError {
    /// The shard does not exist.
    ShardNotFound,
    /// This node cannot produce a snapshot at the moment.
    Unavailable,
}
