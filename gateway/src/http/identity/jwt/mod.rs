//! Buyer authentication with JSON Web Tokens that the seller's identity provider issues.
//!
//! [`key_set`] holds the verification keys, which come from the configuration and from a [`key_file`].
//! [`verifier`] checks a token's signature and its [`claims`], and stores verified tokens in a [`cache`].
//! [`fetch_schedule`] decides when to fetch keys from the identity provider, but does no I/O itself.

mod cache;
mod claim_rule;
mod claims;
mod crypto;
mod error;
mod fetch_schedule;
mod header;
mod key;
mod key_file;
mod key_set;
mod spki;
#[cfg(test)]
mod tests;
mod verifier;

pub(crate) use cache::TokenDigest;
pub use claim_rule::{ClaimRule, InvalidClaimRule};
pub use claims::ClaimsPolicy;
pub use error::JwtError;
pub use key::KeyError;
pub use key_file::{KeyFile, KeyFileError};
pub use key_set::KeySet;
pub use verifier::JwtVerifier;
pub(crate) use verifier::ReadToken;
