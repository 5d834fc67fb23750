//! Write-ahead log errors.

use std::io;
use std::path::PathBuf;

use primitives::ShardId;

use crate::disk::is_out_of_space;
use crate::operator_advice;

/// An error that prevents the log from opening or from continuing to write.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid log options: {reason}")]
    InvalidOptions { reason: &'static str },
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// The current segment is full and there is no disk space for the next segment.
    #[error(
        "no disk space left in {path} for the next log segment: {source}; free disk space and restart this \
         node; no acknowledged data was lost"
    )]
    OutOfSpace { path: PathBuf, source: Box<Error> },
    /// A sync failed. The data may or may not be durable, and a retry cannot determine which.
    #[error(
        "syncing {path} failed: {source}; the disk may be faulty: check it before restarting, or leave this \
         node stopped (the other nodes continue without it)"
    )]
    Sync { path: PathBuf, source: io::Error },
    /// Synced data is corrupt.
    #[error(
        "{path} is corrupt at byte {offset}: {reason}; the node cannot start because this file holds \
         acknowledged writes; {remedy}",
        remedy = operator_advice::CORRUPT_FILES_ADVICE
    )]
    Corrupt { path: PathBuf, offset: u64, reason: String },
    /// A marker file is corrupt. The `shutdown_marker`, `high_water_mark` and `doubt` modules write these files.
    #[error(
        "{path}, which records where the log must end, is corrupt: {reason}; the node cannot start because \
         other files may also be corrupt; {remedy}",
        remedy = operator_advice::CORRUPT_FILES_ADVICE
    )]
    CorruptMarker { path: PathBuf, reason: &'static str },
    /// A segment is missing from the middle or the end of the log.
    #[error("log segment {path} is missing; {remedy}", remedy = operator_advice::MISSING_FILES_ADVICE)]
    MissingSegment { path: PathBuf },
    /// An entry is not in any remaining segment.
    #[error(
        "entry {index} of shard {shard} is not in any segment in {path} because the oldest segments are \
         missing; {remedy}",
        remedy = operator_advice::MISSING_FILES_ADVICE
    )]
    MissingEntry { shard: ShardId, index: u64, path: PathBuf },
    #[error("{path} has format {found}, but this version supports format {supported}; run a newer version")]
    UnknownFormat { path: PathBuf, found: u32, supported: u32 },
    /// Each segment starts with a summary of every shard's log state (a checkpoint). Together, these
    /// checkpoints exceed their size limit.
    #[error(
        "the checkpoint for {shard_count} shards is {bytes} bytes, more than a quarter of a segment; increase \
         segment_bytes"
    )]
    CheckpointTooLarge { shard_count: usize, bytes: usize },
    /// A log thread panicked, or exited after reporting a failure.
    #[error("a background thread of the log in {path} has exited; see the earlier messages for the cause")]
    ThreadExited { path: PathBuf },
    #[error("cannot spawn log thread: {source}")]
    ThreadSpawn { source: io::Error },
}

impl Error {
    /// Returns a `map_err` adapter for a file system operation.
    pub(super) fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| Error::Io { action, path, source }
    }

    /// Returns a `map_err` adapter for a sync.
    pub(super) fn sync(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| Error::Sync { path, source }
    }

    /// Returns a `map_err` adapter for a write that may use direct I/O. Such a write reaches the device
    /// immediately, so any error other than a full disk is treated as a failed sync.
    pub(super) fn write(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| {
            if is_out_of_space(&source) {
                Error::Io { action, path, source }
            } else {
                Error::Sync { path, source }
            }
        }
    }

    /// Returns `true` if a file system operation failed for lack of disk space.
    pub(super) fn is_out_of_space(&self) -> bool {
        matches!(self, Error::Io { source, .. } if is_out_of_space(source))
    }

    /// Returns `true` for file system errors that may be temporary, such as a full disk. A failed sync is
    /// never retried.
    pub(super) fn is_retryable(&self) -> bool {
        matches!(self, Error::Io { .. })
    }
}
