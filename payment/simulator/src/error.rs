//! Startup errors.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// An error that prevents a simulator from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options are invalid.
    #[error("invalid simulator options: {0}")]
    Options(String),
    /// The listen address could not be bound.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The CA certificates for webhook endpoints could not be loaded.
    #[error("cannot load PEM CA certificates from {path}: {reason}", path = .path.display())]
    Ca {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The ledger could not be opened.
    #[error(transparent)]
    Ledger(#[from] crate::ledger::LedgerError),
}
