//! Pending sign-ins and their indexes. Their secrets are not stored: they derive from the shard's key.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use crate::containers::StorageSlot;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::sign_in::SignInRequest;
use crate::types::{BuyerId, SignInId, UnixMillis};

#[derive(Clone, Encode, Decode)]
pub(crate) struct SignIn {
    pub(crate) request: SignInRequest,
    pub(crate) expires_at: UnixMillis,
    pub(crate) wrong_guesses: u8,
    pub(crate) is_mailed: bool,
    /// The request that used the sign-in, and when it did.
    pub(crate) used_by: Option<(u64, UnixMillis)>,
}

impl SignIn {
    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::SignIn).mix_encoded(self).finish()
    }
}

#[derive(Default)]
pub(crate) struct SignIns {
    records: PagedSlab<SignIn>,
    by_id: BTreeMap<SignInId, StorageSlot>,
    by_buyer: BTreeSet<(BuyerId, SignInId)>,
    by_expiry: BTreeSet<(UnixMillis, SignInId)>,
    unmailed: BTreeSet<(UnixMillis, SignInId)>,
    revoked_until: UnixMillis,
}

impl SignIns {
    pub(crate) fn get(&self, id: SignInId) -> Option<&SignIn> {
        self.by_id.get(&id).map(|&slot| self.records.at(slot))
    }

    pub(crate) fn of_buyer(&self, buyer: &BuyerId) -> impl Iterator<Item = &SignIn> {
        let range = (buyer.clone(), SignInId::default())..=(buyer.clone(), SignInId([u8::MAX; 16]));
        self.by_buyer.range(range).filter_map(|&(_, id)| self.get(id))
    }

    /// Iterates over the sign-ins that wait for their mail and expire after `time`, oldest first.
    pub(crate) fn unmailed(&self, time: UnixMillis) -> impl Iterator<Item = &SignIn> {
        self.unmailed.range((time, SignInId([u8::MAX; 16]))..).filter_map(|&(_, id)| self.get(id))
    }

    /// Returns the numbers of all sign-ins and of unmailed ones.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.records.len(), self.unmailed.len())
    }

    pub(crate) fn first_to_expire(&self) -> Option<(UnixMillis, SignInId)> {
        self.by_expiry.first().copied()
    }

    /// Adds or replaces a sign-in, and returns whether it replaced one.
    pub(crate) fn put(&mut self, sign_in: SignIn, state_hash: &mut DigestSum) -> bool {
        let id = sign_in.request.id;
        let is_replaced = self.remove(id, state_hash).is_some();
        state_hash.add(sign_in.digest());
        self.by_buyer.insert((sign_in.request.buyer.clone(), id));
        self.by_expiry.insert((sign_in.expires_at, id));
        if !sign_in.is_mailed {
            self.unmailed.insert((sign_in.expires_at, id));
        }
        self.by_id.insert(id, self.records.insert(sign_in));
        is_replaced
    }

    pub(crate) fn remove(&mut self, id: SignInId, state_hash: &mut DigestSum) -> Option<SignIn> {
        let sign_in = self.records.remove(self.by_id.remove(&id)?)?;
        state_hash.subtract(sign_in.digest());
        self.by_buyer.remove(&(sign_in.request.buyer.clone(), id));
        self.by_expiry.remove(&(sign_in.expires_at, id));
        self.unmailed.remove(&(sign_in.expires_at, id));
        Some(sign_in)
    }

    pub(crate) fn revoked_until(&self) -> UnixMillis {
        self.revoked_until
    }

    pub(crate) fn revoke_until(&mut self, time: UnixMillis, state_hash: &mut DigestSum) {
        state_hash.replace(revocation_digest(self.revoked_until), revocation_digest(time));
        self.revoked_until = time;
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<SignIn> {
        self.records.snapshot()
    }
}

/// Returns 0 before the first revocation, which keeps the state hashes of earlier releases valid.
pub(crate) fn revocation_digest(time: UnixMillis) -> u64 {
    if time.0 == 0 { 0 } else { DigestMixer::new(DigestKind::SignInRevocation).mix_u64(time.0).finish() }
}
