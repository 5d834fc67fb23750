//! The tokens that were created through the API.

use std::sync::Arc;

use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::operator::StaffToken;

/// Oldest first, and shared copy-on-write with snapshots. A revoked token stays, so that a node need only read those
/// after the ones that it has.
#[derive(Clone, Default)]
pub(crate) struct StaffTokens(Arc<Vec<StaffToken>>);

impl StaffTokens {
    pub(crate) fn all(&self) -> &[StaffToken] {
        &self.0
    }

    pub(crate) fn push(&mut self, token: StaffToken, state_hash: &mut DigestSum) {
        state_hash.add(digest((self.0.len(), &token)));
        Arc::make_mut(&mut self.0).push(token);
    }

    pub(crate) fn digest(&self) -> u64 {
        self.0.iter().enumerate().map(digest).fold(0, u64::wrapping_add)
    }
}

fn digest(numbered_token: (usize, &StaffToken)) -> u64 {
    DigestMixer::new(DigestKind::StaffToken).mix_encoded(&numbered_token).finish()
}
