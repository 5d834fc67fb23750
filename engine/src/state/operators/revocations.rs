//! The revoked tokens and sessions.

use std::sync::Arc;

use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::UnixMillis;
use crate::types::limits::REVOCATIONS_MAX;
use crate::types::operator::{CredentialHash, Revocation};

/// Oldest first, and shared copy-on-write with snapshots.
#[derive(Clone, Default)]
pub(crate) struct Revocations(Arc<Vec<Revocation>>);

impl Revocations {
    pub(crate) fn to_vec(&self) -> Vec<Revocation> {
        self.0.to_vec()
    }

    pub(crate) fn revoked_at(&self, credential: &CredentialHash) -> Option<UnixMillis> {
        self.0.iter().find(|it| it.credential == *credential).map(|it| it.revoked_at)
    }

    /// Returns the list with `new` and without the sessions that expired before `cutoff`, or `None` if it is
    /// full. Tokens and sessions count separately, so that signing out cannot block a token's revocation.
    pub(crate) fn with(&self, new: Revocation, cutoff: UnixMillis) -> Option<Vec<Revocation>> {
        let mut list = self.to_vec();
        list.retain(|old| old.expires_at.is_none_or(|time| time >= cutoff));
        if list.iter().all(|old| old.credential != new.credential) {
            list.push(new);
        }
        let count = list.iter().filter(|old| old.expires_at.is_some() == new.expires_at.is_some()).count();
        (count <= REVOCATIONS_MAX).then_some(list)
    }

    pub(crate) fn set(&mut self, list: Vec<Revocation>, state_hash: &mut DigestSum) {
        let old_digest = self.digest();
        self.0 = Arc::new(list);
        state_hash.replace(old_digest, self.digest());
    }

    /// Returns 0 for an empty list, which keeps the state hashes of earlier releases valid.
    pub(crate) fn digest(&self) -> u64 {
        if self.0.is_empty() {
            0
        } else {
            DigestMixer::new(DigestKind::Revocation).mix_encoded(&*self.0).finish()
        }
    }
}
