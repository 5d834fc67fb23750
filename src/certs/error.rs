//! Errors of `flashsale certs`.

use std::io;
use std::path::{Path, PathBuf};

/// Error issuing certificates.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Config(#[from] crate::config::Error),
    #[error("{path}: `tls.directory` is not set; set it to the nodes' certificate directory, or use --out", path = .path.display())]
    NoDirectory { path: PathBuf },
    #[error(transparent)]
    Pem(#[from] crate::tls::Error),
    #[error("cannot {what} {path}: {source}", path = .path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "{there} exists but {missing} does not; run this command where the CA key is, or create a new CA in \
         another directory",
        there = .there.display(), missing = .missing.display()
    )]
    IncompleteCa { there: PathBuf, missing: PathBuf },
    #[error(
        "{path} was signed by the old CA and would no longer be trusted; run --renew first and copy the new \
         certificates to the nodes",
        path = .path.display()
    )]
    NotRenewed { path: PathBuf },
    #[error("{path} is not valid for {name}; add --renew to issue new certificates", path = .path.display())]
    MissingName { path: PathBuf, name: String },
    #[error("{key} does not match any certificate in {certificates}", key = .key.display(), certificates = .certificates.display())]
    KeyMismatch { key: PathBuf, certificates: PathBuf },
    #[error("{path}: the CA cannot sign: {source}", path = .path.display())]
    Ca { path: PathBuf, source: rcgen::Error },
    #[error(
        "cannot create the certificate of node {node}: {source}; --name and `advertise` must be host names \
         or IP addresses"
    )]
    Node { node: u64, source: rcgen::Error },
}

impl Error {
    pub(super) fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::Io { what, path, source }
    }

    /// Returns whether this is a usage error.
    pub(crate) fn is_usage_error(&self) -> bool {
        match self {
            Error::Config(_)
            | Error::NoDirectory { .. }
            | Error::IncompleteCa { .. }
            | Error::NotRenewed { .. }
            | Error::MissingName { .. }
            | Error::Node { .. } => true,
            Error::Pem(_) | Error::Io { .. } | Error::KeyMismatch { .. } | Error::Ca { .. } => false,
        }
    }
}
