//! The errors that prevent the payment provider simulator from starting.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid simulator options: {0}")]
    InvalidOptions(String),
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("cannot load PEM CA certificates from {path}: {reason}", path = .path.display())]
    LoadCaCertificates { path: PathBuf, reason: String },
    /// The ledger file, which records the simulated payments, could not be opened.
    #[error(transparent)]
    Ledger(#[from] crate::ledger::LedgerError),
}
