//! API tokens, compared in constant time.

use std::fmt;
use std::hash::Hasher;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use siphasher::sip128::{Hasher128, SipHasher24};
use subtle::{Choice, ConstantTimeEq};

use super::caller::bearer;
use super::role::Role;

/// Maximum token length.
const BYTES_MAX: usize = 256;

/// Configured API tokens and their roles. A role can have several tokens, to allow rotation.
#[derive(Clone, Debug, Default)]
pub struct Tokens {
    entries: Vec<(Role, TokenHash)>,
    hash_key: TokenHashKey,
}

/// Reason for rejecting a configured token. Never contains the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is empty, too long or contains an invalid character.
    #[error("a token must be 1 to 256 visible ASCII characters")]
    Malformed,
    /// The token was already added, so its role would be ambiguous.
    #[error("duplicate token")]
    Duplicate,
}

impl Tokens {
    /// Adds a token.
    ///
    /// # Errors
    /// Returns [`TokenError`] if the token is malformed or a duplicate.
    pub fn add(&mut self, role: Role, token: &str) -> Result<(), TokenError> {
        let well_formed = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        if !well_formed || token.len() > BYTES_MAX {
            return Err(TokenError::Malformed);
        }
        if self.role_of(token.as_bytes()).is_some() {
            return Err(TokenError::Duplicate);
        }
        self.entries.push((role, self.hash_key.token(token.as_bytes())));
        Ok(())
    }

    /// Returns the role of the request's bearer token, if the token is known.
    pub(crate) fn role_from_headers(&self, headers: &HeaderMap) -> Option<Role> {
        self.role_of(bearer(headers.get(AUTHORIZATION)?.as_bytes())?)
    }

    /// Returns the role of `presented`. Always compares against every token, unless `presented` is too long
    /// to be valid.
    pub(crate) fn role_of(&self, presented: &[u8]) -> Option<Role> {
        if self.entries.is_empty() || presented.len() > BYTES_MAX {
            return None;
        }
        let presented = self.hash_key.token(presented);
        self.entries.iter().fold(
            None,
            |found, (role, token)| {
                if bool::from(token.equals(&presented)) { Some(*role) } else { found }
            },
        )
    }
}

/// Hash of a token under a random per-process key. An attacker cannot construct a collision, and the time to
/// compare hashes reveals nothing about the tokens. This runs on every request, and comparing the tokens
/// themselves, padded to hide their length, takes several times as long.
#[derive(Clone)]
struct TokenHash([u8; 16]);

/// Random key for token hashes.
#[derive(Clone)]
struct TokenHashKey([u8; 16]);

impl Default for TokenHashKey {
    fn default() -> TokenHashKey {
        TokenHashKey(rand::random())
    }
}

impl TokenHashKey {
    fn token(&self, token: &[u8]) -> TokenHash {
        let mut hasher = SipHasher24::new_with_key(&self.0);
        hasher.write(token);
        TokenHash(hasher.finish128().as_bytes())
    }
}

impl fmt::Debug for TokenHashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("_")
    }
}

impl TokenHash {
    fn equals(&self, other: &TokenHash) -> Choice {
        self.0.ct_eq(&other.0)
    }
}

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("_")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens() -> Tokens {
        let mut tokens = Tokens::default();
        for (role, token) in [(Role::Viewer, "see"), (Role::Admin, "rule"), (Role::Admin, "rule-2")] {
            assert_eq!(tokens.add(role, token), Ok(()));
        }
        tokens
    }

    #[test]
    fn token_maps_to_its_role() {
        let tokens = tokens();
        assert_eq!(tokens.role_of(b"see"), Some(Role::Viewer));
        assert_eq!(tokens.role_of(b"rule"), Some(Role::Admin));
        assert_eq!(tokens.role_of(b"rule-2"), Some(Role::Admin));
        let too_long = [b"rule".as_slice(), &[0; 300]].concat();
        for wrong in [b"".as_slice(), b"rul", b"rule-", b"rule\0", &too_long] {
            assert_eq!(tokens.role_of(wrong), None);
        }
    }

    #[test]
    fn malformed_or_duplicate_token_is_rejected() {
        let mut tokens = tokens();
        for wrong in ["", "a b", "ä", &"a".repeat(257)] {
            assert_eq!(tokens.add(Role::Admin, wrong), Err(TokenError::Malformed));
        }
        assert_eq!(tokens.add(Role::Viewer, "rule"), Err(TokenError::Duplicate));
        assert_eq!(tokens.add(Role::Viewer, &"a".repeat(256)), Ok(()));
    }

    #[test]
    fn tokens_are_not_in_debug_output() {
        assert!(!format!("{:?}", tokens()).contains("rule"));
    }
}
