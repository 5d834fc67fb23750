//! Snapshot storage errors.

use std::io;
use std::path::PathBuf;

use crate::disk;

/// An error reading or writing a snapshot. Every message names the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    /// An fsync failed. Even a successful retry would not prove that the data is durable.
    #[error("syncing {path} failed: {source}; the disk may be faulty: check it before restarting this node")]
    Sync { path: PathBuf, source: io::Error },
    #[error(
        "snapshot {path} is corrupt at byte {offset}: {reason}; if it is part of a backup, use another \
         backup; if it belongs to a node, run `flashsale cluster rejoin` for it, or replace that node with a new one \
         (the other nodes continue without it)"
    )]
    Corrupt { path: PathBuf, offset: u64, reason: String },
    #[error("{path} has format {found}, but this version supports format {supported}; run a newer version")]
    UnknownFormat { path: PathBuf, found: u32, supported: u32 },
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        let kind = match &error {
            Error::Io { source, .. } | Error::Sync { source, .. } => source.kind(),
            Error::Corrupt { .. } | Error::UnknownFormat { .. } => io::ErrorKind::InvalidData,
        };
        io::Error::new(kind, error)
    }
}

impl Error {
    /// Returns `true` if the error indicates a lack of disk space, in which case a retry may succeed.
    pub fn is_out_of_space(&self) -> bool {
        let (Error::Io { source, .. } | Error::Sync { source, .. }) = self else { return false };
        disk::is_out_of_space(source)
    }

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
}
