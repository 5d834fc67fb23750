//! Snapshot storage errors.

use std::io;
use std::path::PathBuf;

use crate::disk;

/// An error reading or writing a snapshot. Every message names the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file system operation failed.
    #[error("cannot {action} {path}: {source}", path = .path.display())]
    Io {
        /// The operation that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A sync failed. A retry cannot determine whether the data is durable.
    #[error("syncing {path} failed: {source}; the disk may be faulty: check it before restarting this node", path = .path.display())]
    Sync {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is corrupt.
    #[error(
        "snapshot {path} is corrupt at byte {offset}: {reason}; if it is part of a backup, use another \
         backup; if it belongs to a node, replace that node with a new one (the other nodes continue \
         without it)",
        path = .path.display()
    )]
    Corrupt {
        /// The snapshot file.
        path: PathBuf,
        /// The byte offset in the file.
        offset: u64,
        /// A description of the corruption.
        reason: String,
    },
    /// The file was written by a newer version.
    #[error("{path} has format {found}, but this version supports format {known}; run a newer version", path = .path.display())]
    UnknownFormat {
        /// The snapshot file.
        path: PathBuf,
        /// The file's format version.
        found: u32,
        /// The newest supported format version.
        known: u32,
    },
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
