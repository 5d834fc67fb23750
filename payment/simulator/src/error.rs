//! Startup errors.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// An error that prevents a simulator from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid simulator options: {0}")]
    Options(String),
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("cannot load PEM CA certificates from {path}: {reason}", path = .path.display())]
    Ca { path: PathBuf, reason: String },
    /// The ledger could not be opened.
    #[error(transparent)]
    Ledger(#[from] crate::ledger::LedgerError),
}
