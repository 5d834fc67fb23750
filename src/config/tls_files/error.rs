//! Certificate loading errors.

use std::io;
use std::path::PathBuf;

/// Error loading a certificate or key. Every variant names the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: {source}; create it with `flashsale certs`")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{path}: larger than {max} bytes, which is too large for a certificate or key")]
    TooLarge { path: PathBuf, max: u64 },
    #[error("{path}: no PEM {expected} found")]
    MissingPemBlock { path: PathBuf, expected: &'static str },
    #[error("{path}: {source}")]
    InvalidPeerCredentials { path: PathBuf, source: raft::peer::tls::CredentialsError },
    #[error("{path}: unusable certificate or key: {source}")]
    UnusableKeyPair { path: PathBuf, source: rustls::Error },
    #[error("{path}: invalid certificate: {reason}")]
    Malformed { path: PathBuf, reason: String },
}
