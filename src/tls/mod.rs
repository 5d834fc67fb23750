//! Loads a node's certificates and reloads them when the files change.
//!
//! `pem` reads files, `certificate` parses certificates, `reloader` detects changes, and [`NodeCertificates`]
//! combines them for a running node. The `raft` and `gateway` crates do the encryption.

mod certificate;
mod certificates;
mod error;
mod kept;
pub(crate) mod pem;
pub(crate) mod survey;

pub(crate) use certificate::Certificate;
pub(crate) use certificates::Certificates;
pub(crate) use error::Error;
