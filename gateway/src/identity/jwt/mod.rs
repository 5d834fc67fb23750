//! Buyer authentication with JSON Web Tokens from the shop's identity provider.
//!
//! [`key_set`] holds the verification keys, loaded from the configuration and a [`key_file`]. [`verifier`]
//! checks a token against the keys and its [`claims`] against a policy, and stores verified tokens in a
//! [`cache`]. For keys from an identity provider, [`fetch_schedule`] decides when to fetch them; the caller
//! does the I/O.

mod cache;
mod claim_rule;
mod claims;
mod crypto;
mod error;
mod fetch_schedule;
mod key;
mod key_file;
mod key_set;
mod spki;
#[cfg(test)]
mod tests;
mod verifier;

pub use claim_rule::{ClaimRule, InvalidClaimRule};
pub use claims::ClaimsPolicy;
pub use error::JwtError;
pub use key::KeyError;
pub use key_file::{KeyFile, KeyFileError};
pub use key_set::KeySet;
pub use verifier::JwtVerifier;
