//! Mutual TLS between nodes. Both ends are authenticated before any protocol data is exchanged.
//!
//! - [`Credentials`]: a node's certificate, key and trusted CAs.
//! - [`Tls`]: the client and server handshakes, over any transport.
//! - `verifier.rs`: the node identity in a certificate, and its verification.
//! - `error.rs`: handshake errors.

mod credentials;
mod error;
mod handshake;
mod verifier;

pub use credentials::{Credentials, CredentialsError};
pub(crate) use error::HandshakeError;
pub use handshake::Tls;
pub(crate) use verifier::certificate_identifies_node;
pub use verifier::node_uri;
