//! Ledger errors.

use std::io;
use std::path::PathBuf;

/// An error in opening the ledger. Every message includes the path.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// A file system operation failed.
    #[error("cannot {operation} {path}: {source}", path = .path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Another simulator holds the lock on the ledger.
    #[error("{path} is in use by another simulator; stop it or use another directory", path = .path.display())]
    InUse {
        /// Path of the ledger.
        path: PathBuf,
    },
    /// The file is not a ledger, or has a newer format.
    #[error("{path} is not a ledger in a supported format; use another directory", path = .path.display())]
    UnknownFormat {
        /// The file.
        path: PathBuf,
    },
    /// Data that was already synced is corrupt.
    #[error("{path} is corrupt at byte {offset}: {reason}; restore it or use another directory", path = .path.display())]
    Corrupt {
        /// Path of the ledger.
        path: PathBuf,
        /// Byte offset of the corrupt frame.
        offset: u64,
        /// Description of the corruption.
        reason: String,
    },
    /// The ledger contains an account that is not configured.
    #[error("{path} contains account {account}, which is not configured; add the account or use another \
         directory", path = .path.display())]
    UnknownAccount {
        /// The data directory.
        path: PathBuf,
        /// Id of the unknown account.
        account: String,
    },
}

impl LedgerError {
    /// Returns a `map_err` adapter that adds the operation and path to an I/O error.
    pub(super) fn io(
        operation: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> LedgerError {
        let path = path.into();
        move |source| LedgerError::Io { operation, path, source }
    }
}
