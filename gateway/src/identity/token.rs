//! API tokens and their roles. Tokens are compared in constant time.

use std::fmt;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use siphasher::sip128::SipHasher24;
use subtle::ConstantTimeEq;

use super::session::{Session, SessionSigner, SetCookie};

const TOKEN_BYTES_MAX: usize = 256;

/// Permission level of an API token. Each role includes the permissions of the role before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Read access, including metrics.
    Viewer,
    /// Acts on behalf of buyers and confirms external payments.
    Service,
    /// Full access.
    Admin,
}

impl Role {
    /// Returns the role's name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::Service => "service",
            Role::Admin => "admin",
        }
    }

    /// Returns the caller name under which this role's idempotency keys are stored. A buyer's keys are stored
    /// under the buyer's id instead. The two cannot collide, because this name contains a space and a buyer
    /// id never does.
    pub(crate) fn idempotency_namespace(self) -> &'static str {
        match self {
            Role::Viewer => "role viewer",
            Role::Service => "role service",
            Role::Admin => "role admin",
        }
    }
}

/// Configured API tokens and their roles. A role can have several tokens, to allow rotation.
#[derive(Clone)]
pub struct ApiTokens {
    roles_and_token_hashes: Vec<(Role, [u8; 16])>,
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
    /// Adds a token.
    ///
    /// # Errors
    /// Returns [`TokenError`] if the token is malformed or a duplicate.
    pub fn add(&mut self, role: Role, token: &str) -> Result<(), TokenError> {
        let is_well_formed = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_well_formed || token.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::Malformed);
        }
        if self.role_of(token.as_bytes()).is_some() {
            return Err(TokenError::Duplicate);
        }
        self.roles_and_token_hashes.push((role, self.hash(token.as_bytes())));
        self.session_signer.add_token(role, token);
        Ok(())
    }

    /// Limits session cookies to the cluster `cluster_name`, in case another cluster has the same tokens.
    pub(crate) fn for_cluster(mut self, cluster_name: &str) -> ApiTokens {
        self.session_signer.set_cluster_name(cluster_name);
        self
    }

    pub(crate) fn session_signer(&self) -> &SessionSigner {
        &self.session_signer
    }

    /// Starts a cookie-based login session, if `token` is known.
    pub(crate) fn start_session(
        &self,
        token: &str,
        headers: &HeaderMap,
    ) -> Option<(Session, Vec<SetCookie>)> {
        Some(self.session_signer.start(self.role_of(token.as_bytes())?, token, headers))
    }

    /// Returns the role of the request's bearer token or session, if it has a valid one.
    pub(crate) fn role_from_headers(&self, headers: &HeaderMap) -> Option<Role> {
        match headers.get(AUTHORIZATION) {
            Some(value) => self.role_of(bearer_token(value.as_bytes())?),
            None => self.session_signer.verify(headers).map(|session| session.role),
        }
    }

    /// Returns the role of `presented_token`. Always compares against every token, unless `presented_token`
    /// is too long to be valid.
    pub(crate) fn role_of(&self, presented_token: &[u8]) -> Option<Role> {
        if self.roles_and_token_hashes.is_empty() || presented_token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let presented_hash = self.hash(presented_token);
        let mut matched_role = None;
        for (role, stored_hash) in &self.roles_and_token_hashes {
            if bool::from(stored_hash.ct_eq(&presented_hash)) {
                matched_role = Some(*role);
            }
        }
        matched_role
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
            roles_and_token_hashes: Vec::new(),
            hash_key: rand::random(),
            session_signer: SessionSigner::default(),
        }
    }
}

/// Shows only the roles.
impl fmt::Debug for ApiTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.roles_and_token_hashes.iter().map(|(role, _)| role)).finish()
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
            assert_eq!(tokens.add(role, token), Ok(()));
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
            assert_eq!(tokens.add(Role::Admin, malformed), Err(TokenError::Malformed));
        }
        assert_eq!(tokens.add(Role::Viewer, "rule"), Err(TokenError::Duplicate));
        assert_eq!(tokens.add(Role::Viewer, &"a".repeat(256)), Ok(()));
    }

    #[test]
    fn tokens_are_not_in_debug_output() {
        assert!(!format!("{:?}", sample_tokens()).contains("rule"));
    }
}
