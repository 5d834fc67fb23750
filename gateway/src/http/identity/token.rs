//! API tokens and their roles. Tokens are compared in constant time.

use std::fmt;
use std::sync::{Arc, OnceLock};

use api_model::Role;
use axum::http::HeaderMap;
use engine::operator::{CredentialHash, Revocation, StaffToken};
use engine::{ActivityText, UnixMillis};
use ring::hmac;
use sha2::{Digest, Sha256};
use siphasher::sip128::SipHasher24;
use subtle::ConstantTimeEq;

use super::session::{Session, SessionSigner, SetCookie};
use super::staff_token::StaffTokens;
use crate::http::header::{Headers, Known};

const TOKEN_BYTES_MAX: usize = 256;

/// A token, without its secret.
pub(crate) struct ApiToken {
    pub(crate) role: Role,
    pub(crate) name: ActivityText,
    pub(crate) credential: CredentialHash,
    /// `None` for a configured token.
    pub(crate) staff: Option<StaffToken>,
    pub(super) session_key: hmac::Key,
    pub(super) revoked_at: OnceLock<UnixMillis>,
}

impl ApiToken {
    pub(crate) fn revoked_at(&self) -> Option<UnixMillis> {
        self.revoked_at.get().copied()
    }
}

/// Returns the hash under which a token or a session's cookie is revoked. It is stored, so it must never change.
pub fn credential_hash(secret: &str) -> CredentialHash {
    Sha256::new().chain_update("flashsale credential ").chain_update(secret).finalize().as_chunks().0[0]
}

/// API tokens and their roles. A role can have several tokens, to allow rotation. Clones share their revocations
/// and staff tokens.
#[derive(Clone)]
pub struct ApiTokens {
    tokens_and_hashes: Vec<(Arc<ApiToken>, [u8; 16])>,
    hash_key: [u8; 16],
    session_signer: SessionSigner,
}

/// Reason for rejecting a configured token. Never contains the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("a token must be 1 to 256 visible ASCII characters")]
    Malformed,
    /// The token was already added, so its role would be ambiguous.
    #[error("duplicate token")]
    Duplicate,
}

impl ApiTokens {
    /// Adds a token. Without a name, it is called by its role and the start of its hash.
    ///
    /// # Errors
    /// Returns [`TokenError`] if the token is malformed or a duplicate.
    pub fn add(&mut self, role: Role, name: Option<ActivityText>, secret: &str) -> Result<(), TokenError> {
        let is_well_formed = !secret.is_empty() && secret.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_well_formed || secret.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::Malformed);
        }
        if self.find(secret.as_bytes()).is_some() {
            return Err(TokenError::Duplicate);
        }
        let credential = credential_hash(secret);
        let default_name = || format!("{}-{}", role.as_str(), hex::encode(&credential[..3])).parse();
        let name = name.unwrap_or_else(|| default_name().expect("a role and digits are valid text"));
        let session_key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let token = Arc::new(ApiToken {
            role,
            name,
            credential,
            staff: None,
            session_key,
            revoked_at: OnceLock::new(),
        });
        self.session_signer.add_token(Arc::clone(&token));
        self.tokens_and_hashes.push((token, self.hash(secret.as_bytes())));
        Ok(())
    }

    /// Stops accepting these tokens and sessions. A list from a lagging replica cannot undo that.
    pub fn revoke(&self, revocations: &[Revocation]) {
        for Revocation { credential, revoked_at, .. } in
            revocations.iter().filter(|it| it.expires_at.is_none())
        {
            let revoked = self.iter().filter(|token| token.credential == *credential);
            for token in revoked {
                _ = token.revoked_at.set(*revoked_at);
            }
        }
        self.session_signer.revoke(revocations);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ApiToken> {
        self.tokens_and_hashes.iter().map(|(token, _)| &**token).chain(self.staff().iter())
    }

    pub(crate) fn staff(&self) -> &StaffTokens {
        &self.session_signer.staff
    }

    /// Limits session cookies to the cluster `cluster_name`, in case another cluster has the same tokens.
    pub(crate) fn for_cluster(mut self, cluster_name: &str) -> ApiTokens {
        self.session_signer.set_cluster_name(cluster_name);
        self
    }

    pub(crate) fn session_signer(&self) -> &SessionSigner {
        &self.session_signer
    }

    /// Starts a cookie-based login session, if `secret` is a valid token.
    pub(crate) fn start_session(
        &self,
        secret: &str,
        headers: &HeaderMap,
    ) -> Option<(Session<'_>, Vec<SetCookie>)> {
        Some(self.session_signer.start(self.find(secret.as_bytes())?, secret, headers))
    }

    /// Returns the request's bearer token or that of its session, if it has a valid one.
    pub(crate) fn token_from_headers(&self, headers: &impl Headers) -> Option<&ApiToken> {
        match headers.find(Known::Authorization).first {
            Some(value) => self.find(bearer_token(value.as_bytes())?),
            None => self.session_signer.verify(headers).map(|session| session.token),
        }
    }

    pub(crate) fn role_from_headers(&self, headers: &impl Headers) -> Option<Role> {
        self.token_from_headers(headers).map(|token| token.role)
    }

    pub(crate) fn role_of(&self, presented_token: &[u8]) -> Option<Role> {
        self.find(presented_token).map(|token| token.role)
    }

    fn find(&self, presented_token: &[u8]) -> Option<&ApiToken> {
        self.find_even_if_revoked(presented_token).filter(|token| token.revoked_at().is_none())
    }

    /// Always compares against every configured token, unless `presented_token` is too long to be valid.
    pub(super) fn find_even_if_revoked(&self, presented_token: &[u8]) -> Option<&ApiToken> {
        if presented_token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let presented_hash = self.hash(presented_token);
        let mut matched = None;
        for (token, stored_hash) in &self.tokens_and_hashes {
            if bool::from(stored_hash.ct_eq(&presented_hash)) {
                matched = Some(&**token);
            }
        }
        matched.or_else(|| self.staff().find(presented_token))
    }

    /// Hashes a token under a random per-process key. An attacker cannot construct a collision, and the time
    /// to compare hashes reveals nothing about the tokens. Hashing is used because every request is checked,
    /// and comparing tokens padded to a fixed length would be several times slower.
    fn hash(&self, token: &[u8]) -> [u8; 16] {
        SipHasher24::new_with_key(&self.hash_key).hash(token).as_bytes()
    }
}

impl Default for ApiTokens {
    fn default() -> ApiTokens {
        ApiTokens {
            tokens_and_hashes: Vec::new(),
            hash_key: rand::random(),
            session_signer: SessionSigner::default(),
        }
    }
}

/// Shows only the roles.
impl fmt::Debug for ApiTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(|token| token.role)).finish()
    }
}

pub(super) fn bearer_token(authorization: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = authorization.split_at_checked(7)?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_tokens() -> ApiTokens {
        let mut tokens = ApiTokens::default();
        for (role, token) in [(Role::Viewer, "see"), (Role::Admin, "rule"), (Role::Admin, "rule-2")] {
            assert_eq!(tokens.add(role, None, token), Ok(()));
        }
        tokens
    }

    #[test]
    fn token_maps_to_its_role() {
        let tokens = sample_tokens();
        assert_eq!(tokens.role_of(b"see"), Some(Role::Viewer));
        assert_eq!(tokens.role_of(b"rule"), Some(Role::Admin));
        assert_eq!(tokens.role_of(b"rule-2"), Some(Role::Admin));
        let too_long = [b"rule".as_slice(), &[0; 300]].concat();
        for unknown in [b"".as_slice(), b"rul", b"rule-", b"rule\0", &too_long] {
            assert_eq!(tokens.role_of(unknown), None);
        }
    }

    #[test]
    fn malformed_or_duplicate_token_is_rejected() {
        let mut tokens = sample_tokens();
        for malformed in ["", "a b", "ä", &"a".repeat(257)] {
            assert_eq!(tokens.add(Role::Admin, None, malformed), Err(TokenError::Malformed));
        }
        assert_eq!(tokens.add(Role::Viewer, None, "rule"), Err(TokenError::Duplicate));
        assert_eq!(tokens.add(Role::Viewer, None, &"a".repeat(256)), Ok(()));
    }

    #[test]
    fn tokens_are_not_in_debug_output() {
        assert!(!format!("{:?}", sample_tokens()).contains("rule"));
    }
}
