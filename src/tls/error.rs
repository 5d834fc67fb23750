//! Certificate loading errors.

use std::io;
use std::path::PathBuf;

/// Error loading a certificate or key. Every variant names the file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{path}: {source}; create it with `flashsale certs`", path = .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{path}: larger than {max} bytes, which is too large for a certificate or key", path = .path.display())]
    TooLong { path: PathBuf, max: u64 },
    #[error("{path}: no PEM {what} found", path = .path.display())]
    Missing { path: PathBuf, what: &'static str },
    #[error("{path}: {source}", path = .path.display())]
    Credentials { path: PathBuf, source: raft::peer::tls::CredentialsError },
    #[error("{path}: unusable certificate or key: {source}", path = .path.display())]
    Key { path: PathBuf, source: rustls::Error },
    #[error("{path}: invalid certificate: {reason}", path = .path.display())]
    Malformed { path: PathBuf, reason: String },
}
