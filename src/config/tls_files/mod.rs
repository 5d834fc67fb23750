//! Loads a node's certificates and reloads them when the files change.
//!
//! `pem` reads files, `x509` parses certificates, `reloader` detects changes, and [`NodeCertificates`]
//! combines them for a running node. The `raft` and `gateway` crates do the encryption.

mod certificates;
mod error;
pub mod inspect;
pub mod pem;
mod reloader;
mod x509;

pub use certificates::{Expiries, NodeCertificates, load_peer_credentials};
pub use error::Error;
pub use x509::CertificateInfo;
