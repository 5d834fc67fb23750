//! Buyer authentication with JSON Web Tokens from the shop's identity provider.
//!
//! [`keys`] holds the verification keys, loaded from the configuration and a [`key_file`]. [`verifier`]
//! checks a token against the keys and the [`policy`], and stores verified tokens in a [`cache`].

mod claims;
mod cryptography;
mod key;
mod key_file;
mod keys;
mod memory;
mod refusal;
mod spki;
mod terms;
#[cfg(test)]
mod tests;
mod verifier;

pub use key::BadKey;
pub use key_file::{BadKeyFile, KeyFile};
pub use keys::Keys;
pub use refusal::Refusal;
pub use terms::Terms;
pub use verifier::Jwt;
