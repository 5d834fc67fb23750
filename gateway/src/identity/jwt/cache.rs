//! Cache of verified JWTs, so that repeated requests with one token cost one signature check.

use std::sync::{Mutex, PoisonError};

use ring::rand::{SystemRandom, generate};
use siphasher::sip128::SipHasher24;

use super::claims::VerifiedClaims;

/// Cache capacity. A slot takes 64 bytes plus the buyer id.
const SLOT_COUNT: usize = 1 << 16;

/// Direct-mapped cache of verified tokens. An insert overwrites the slot, so the cache never grows and needs
/// no cleanup. An evicted token is verified again.
pub(super) struct VerifiedTokenCache {
    slots: Box<[Slot]>,
    hash_key: [u8; 16],
}

type Slot = Mutex<Option<(TokenDigest, VerifiedClaims)>>;

/// 128-bit hash of a token under a secret key, so that an attacker cannot construct a collision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TokenDigest(u64, u64);

impl VerifiedTokenCache {
    pub(super) fn new() -> VerifiedTokenCache {
        let hash_key =
            generate::<[u8; 16]>(&SystemRandom::new()).expect("the system RNG is available").expose();
        VerifiedTokenCache { slots: (0..SLOT_COUNT).map(|_| Mutex::default()).collect(), hash_key }
    }

    /// Hashes a token, at about one nanosecond per byte.
    pub(super) fn digest(&self, token: &[u8]) -> TokenDigest {
        let digest = SipHasher24::new_with_key(&self.hash_key).hash(token);
        TokenDigest(digest.h1, digest.h2)
    }

    pub(super) fn get(&self, digest: TokenDigest) -> Option<VerifiedClaims> {
        let slot = self.slot(digest).lock().unwrap_or_else(PoisonError::into_inner);
        slot.as_ref().filter(|(stored, _)| *stored == digest).map(|(_, claims)| claims.clone())
    }

    pub(super) fn insert(&self, digest: TokenDigest, claims: VerifiedClaims) {
        *self.slot(digest).lock().unwrap_or_else(PoisonError::into_inner) = Some((digest, claims));
    }

    fn slot(&self, digest: TokenDigest) -> &Slot {
        #[allow(clippy::cast_possible_truncation)]
        let index = digest.0 as usize % SLOT_COUNT;
        &self.slots[index]
    }
}
