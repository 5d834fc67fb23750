//! Errors of `flashsale certs`.

use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error("{path}: `tls.directory` is not set; set it to the nodes' certificate directory, or use --out")]
    DirectoryNotConfigured { path: PathBuf },
    #[error(transparent)]
    Pem(#[from] config::tls_files::Error),
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "{existing} exists but {missing} does not; run this command where the CA key is, or create a new \
         CA in another directory"
    )]
    IncompleteCa { existing: PathBuf, missing: PathBuf },
    #[error(
        "{path} was signed by the old CA and would no longer be trusted; run --renew first and copy the new \
         certificates to the nodes"
    )]
    NotRenewed { path: PathBuf },
    #[error("{path} is not valid for {name}; add --renew to issue new certificates")]
    MissingHostName { path: PathBuf, name: String },
    #[error("{key} does not match any certificate in {certificates}")]
    KeyMismatch { key: PathBuf, certificates: PathBuf },
    #[error("{path}: the CA cannot sign: {source}")]
    CaSigning { path: PathBuf, source: rcgen::Error },
    #[error(
        "cannot create the certificate of node {node}: {source}; --name and `advertise` must be host names \
         or IP addresses"
    )]
    NodeCertificate { node: u64, source: rcgen::Error },
}

impl Error {
    pub(super) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::Io { action, path, source }
    }

    pub fn is_usage_error(&self) -> bool {
        match self {
            Error::Config(_)
            | Error::DirectoryNotConfigured { .. }
            | Error::IncompleteCa { .. }
            | Error::NotRenewed { .. }
            | Error::MissingHostName { .. }
            | Error::NodeCertificate { .. } => true,
            Error::Pem(_) | Error::Io { .. } | Error::KeyMismatch { .. } | Error::CaSigning { .. } => false,
        }
    }
}
