//! Errors of the Stripe simulator's write-ahead log, which is called the ledger.

use std::io;
use std::path::PathBuf;

/// An error in opening the ledger. Every message includes the path.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    #[error("cannot {operation} {path}: {source}", path = .path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
    #[error("{path} is in use by another simulator; stop it or use another directory", path = .path.display())]
    InUse { path: PathBuf },
    /// The file is not a ledger, or has a newer format.
    #[error("{path} is not a ledger in a supported format; use another directory", path = .path.display())]
    UnknownFormat { path: PathBuf },
    /// Data that was already synced to disk is corrupt.
    #[error("{path} is corrupt at byte {offset}: {reason}; restore it or use another directory", path = .path.display())]
    Corrupt { path: PathBuf, offset: u64, reason: String },
    #[error("{path} contains account {account}, which is not configured; add the account or use another \
         directory", path = .path.display())]
    UnknownAccount {
        /// The data directory.
        path: PathBuf,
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
