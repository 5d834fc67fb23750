//! Loads a node's certificates and reloads them when the files change.
//!
//! `pem` reads files, `x509` parses certificates, `reloader` detects changes, and [`NodeCertificates`]
//! combines them for a running node. The `raft` and `gateway` crates do the encryption.

mod certificates;
mod error;
pub(crate) mod inspect;
pub(crate) mod pem;
mod reloader;
mod x509;

pub(crate) use certificates::{NodeCertificates, load_peer_credentials};
pub(crate) use error::Error;
pub(crate) use x509::CertificateInfo;
