//! Loads a node's certificates and reloads them when the files change.
//!
//! `pem` reads files, `certificate` parses certificates, `reloader` detects changes, and [`NodeCertificates`]
//! combines them for a running node. The `raft` and `gateway` crates do the encryption.

mod certificate;
mod certificates;
mod error;
pub(crate) mod inspect;
pub(crate) mod pem;
mod reloader;

pub(crate) use certificate::CertificateInfo;
pub(crate) use certificates::NodeCertificates;
pub(crate) use error::Error;
