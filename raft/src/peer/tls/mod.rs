//! Mutual TLS between nodes. Both ends are authenticated before any protocol data is exchanged (ADR 16).
//!
//! - [`Credentials`]: a node's certificate, key and trusted CAs.
//! - [`Tls`]: the client and server handshakes, over any transport.
//! - `name.rs`: the node identity in a certificate.
//! - `verifier.rs`: verification of a dialled node's certificate.
//! - `error.rs`: handshake errors, with messages that are stable across attempts.

mod credentials;
mod expected;
mod handshake;
mod name;
mod unproven;

pub use credentials::{Credentials, Unfit};
pub use handshake::Tls;
pub use name::{name, names};
pub(crate) use unproven::Unproven;
