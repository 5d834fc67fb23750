//! A node's copy of the tokens that were created through the API.
//!
//! No node stores such a token, so its sessions' cookies are signed with a stored key. A cookie also has a proof that is
//! derived from the token, so that the key in a backup is not enough to forge one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use api_model::Role;
use engine::limits::STAFF_TOKENS_MAX;
use engine::operator::{StaffRole, StaffToken};
use engine::{ActivityText, SubmitError, UnixMillis};
use ring::hmac;
use subtle::ConstantTimeEq;

use super::token::{ApiToken, credential_hash};
use crate::http::problem::Problem;
use crate::http::time;

/// Spares buyers' tokens the lookup.
pub(crate) const STAFF_TOKEN_PREFIX: &str = "staff_";

/// The tokens in the shard's order. The list only grows, so readers need no lock. Clones share it.
#[derive(Clone)]
pub(crate) struct StaffTokens {
    slots: Arc<[OnceLock<Box<ApiToken>>]>,
    is_loaded: Arc<AtomicBool>,
}

impl Default for StaffTokens {
    fn default() -> StaffTokens {
        StaffTokens {
            slots: (0..STAFF_TOKENS_MAX).map(|_| OnceLock::new()).collect(),
            is_loaded: Arc::default(),
        }
    }
}

impl StaffTokens {
    /// Returns a new token's secret, and what the shard stores of it.
    pub(crate) fn generate(
        name: ActivityText,
        role: StaffRole,
        created_by: ActivityText,
    ) -> (String, StaffToken) {
        let secret = format!("{STAFF_TOKEN_PREFIX}{}", hex::encode(rand::random::<[u8; 24]>()));
        let token = StaffToken {
            name,
            role,
            credential: credential_hash(&secret),
            session_proof: credential_hash(&session_proof(&secret)),
            session_key: rand::random(),
            created_by,
            created_at: time::now(),
        };
        (secret, token)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ApiToken> {
        self.slots.iter().map_while(|slot| Some(&**slot.get()?))
    }

    /// Adds the page that follows the first `skipped` tokens.
    pub(crate) fn add(&self, skipped: usize, page: Vec<(StaffToken, Option<UnixMillis>)>) {
        for (slot, (token, revoked_at)) in self.slots.iter().skip(skipped).zip(page) {
            slot.get_or_init(|| Box::new(ApiToken::from_staff(token, revoked_at)));
        }
        self.is_loaded.store(true, Ordering::Relaxed);
    }

    /// Fails if an unknown token could be a staff token that this node has yet to read.
    pub(crate) fn check_loaded(&self, unknown_token: &[u8]) -> Result<(), Problem> {
        if self.is_loaded.load(Ordering::Relaxed) || !unknown_token.starts_with(STAFF_TOKEN_PREFIX.as_bytes())
        {
            return Ok(());
        }
        let detail = "this node has not read the staff tokens yet; try again, or use a configured token";
        Err(Problem::from(SubmitError::Unavailable).with_detail(detail))
    }

    pub(super) fn find(&self, presented_token: &[u8]) -> Option<&ApiToken> {
        presented_token.strip_prefix(STAFF_TOKEN_PREFIX.as_bytes())?;
        let credential = credential_hash(str::from_utf8(presented_token).ok()?);
        self.iter().find(|token| token.credential.ct_eq(&credential).into())
    }
}

impl ApiToken {
    pub(crate) fn from_staff(token: StaffToken, revoked_at: Option<UnixMillis>) -> ApiToken {
        ApiToken {
            role: match token.role {
                StaffRole::Stock => Role::Stock,
                StaffRole::Viewer => Role::Viewer,
                StaffRole::Support => Role::Support,
                StaffRole::Admin => Role::Admin,
            },
            name: token.name.clone(),
            credential: token.credential,
            session_key: hmac::Key::new(hmac::HMAC_SHA256, &token.session_key),
            staff: Some(token),
            revoked_at: revoked_at.map(OnceLock::from).unwrap_or_default(),
        }
    }
}

/// Its hash is stored, so it must never change.
pub(super) fn session_proof(secret: &str) -> String {
    hex::encode(credential_hash(&format!("session {secret}")))
}
