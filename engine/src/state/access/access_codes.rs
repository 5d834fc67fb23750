//! A shard's access codes and their sets.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};

use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::state::has_injected_bug;
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::access_code::{CodeHash, CodeSetView};
use crate::types::{CodeSetName, GroupId};

/// Never reused, so that a hold cannot return its use to a code that was deleted and added again.
pub(crate) type CodeSetId = u64;

#[derive(Clone, Copy, Encode, Decode)]
pub(crate) struct Code {
    pub(crate) hash: CodeHash,
    pub(crate) set: CodeSetId,
    pub(crate) use_count: u32,
    pub(crate) is_revoked: bool,
}

impl Code {
    fn digest(&self) -> u64 {
        let mixer = DigestMixer::new(DigestKind::Code).mix_id(self.hash).mix_u64(self.set);
        mixer.mix_u32_pair(self.use_count, self.is_revoked.into()).finish()
    }
}

/// The code of which a reservation or an order has taken a use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CodeUse {
    pub(crate) hash: CodeHash,
    pub(crate) set: CodeSetId,
}

#[derive(Default)]
pub(crate) struct AccessCodes {
    next_set_id: CodeSetId,
    /// Shared copy-on-write with snapshots.
    sets: Arc<BTreeMap<CodeSetId, Arc<CodeSetView>>>,
    set_ids: BTreeMap<GroupId, BTreeMap<CodeSetName, CodeSetId>>,
    codes: PagedSlab<Code>,
    /// Created on first use, because an empty index is large.
    index: Option<HashIndex>,
}

#[derive(Clone, Default)]
pub(crate) struct CodesSnapshot {
    pub(crate) next_set_id: CodeSetId,
    pub(crate) sets: Arc<BTreeMap<CodeSetId, Arc<CodeSetView>>>,
    pub(crate) codes: SlabSnapshot<Code>,
}

impl CodesSnapshot {
    pub(crate) fn digest(&self) -> u64 {
        let sets = self.sets.iter().map(|(&id, set)| set_digest(id, set));
        sets.chain(self.codes.iter().map(Code::digest))
            .fold(count_digest(self.next_set_id), u64::wrapping_add)
    }
}

impl AccessCodes {
    pub(crate) fn len(&self) -> usize {
        self.codes.len()
    }

    pub(crate) fn next_set_id(&self) -> CodeSetId {
        self.next_set_id
    }

    pub(crate) fn set_next_set_id(&mut self, id: CodeSetId, state_hash: &mut DigestSum) {
        state_hash.replace(count_digest(self.next_set_id), count_digest(id));
        self.next_set_id = id;
    }

    pub(crate) fn set(&self, id: CodeSetId) -> Option<&CodeSetView> {
        self.sets.get(&id).map(|set| &**set)
    }

    pub(crate) fn set_id(&self, group: &str, name: &CodeSetName) -> Option<CodeSetId> {
        self.set_ids.get(group)?.get(name).copied()
    }

    pub(crate) fn sets_of_group(&self, group: &str) -> impl Iterator<Item = &CodeSetView> {
        self.set_ids.get(group).into_iter().flat_map(BTreeMap::values).filter_map(|&id| self.set(id))
    }

    /// Adds a set whose id and name are unused.
    pub(crate) fn add_set(&mut self, id: CodeSetId, set: CodeSetView, state_hash: &mut DigestSum) {
        state_hash.add(set_digest(id, &set));
        self.set_ids.entry(set.group.clone()).or_default().insert(set.name.clone(), id);
        Arc::make_mut(&mut self.sets).insert(id, Arc::new(set));
    }

    pub(crate) fn change_set(
        &mut self,
        id: CodeSetId,
        state_hash: &mut DigestSum,
        change: impl FnOnce(&mut CodeSetView),
    ) {
        let Some(set) = Arc::make_mut(&mut self.sets).get_mut(&id) else { return };
        let old_digest = set_digest(id, set);
        change(Arc::make_mut(set));
        state_hash.replace(old_digest, set_digest(id, set));
    }

    /// Removes a set and its codes. Cost: O(codes of the shard).
    pub(crate) fn remove_set(&mut self, id: CodeSetId, state_hash: &mut DigestSum) {
        let Some(set) = Arc::make_mut(&mut self.sets).remove(&id) else { return };
        state_hash.subtract(set_digest(id, &set));
        self.set_ids.entry(set.group.clone()).or_default().remove(&set.name);
        for slot in self.codes.snapshot().slots_where(|code| code.set == id) {
            if let Some((code, index)) = self.codes.remove(slot).zip(self.index.as_mut()) {
                index.remove(index_hash(&code.hash), slot);
                state_hash.subtract(code.digest());
            }
        }
    }

    pub(crate) fn code(&self, hash: &CodeHash) -> Option<&Code> {
        self.find(hash).map(|slot| self.codes.at(slot))
    }

    /// Adds a code whose hash is unused. Does not count it in its set.
    pub(crate) fn add_code(&mut self, code: Code, state_hash: &mut DigestSum) {
        state_hash.add(code.digest());
        self.index.get_or_insert_default().insert(index_hash(&code.hash), self.codes.insert(code));
    }

    pub(crate) fn change_code(
        &mut self,
        hash: &CodeHash,
        state_hash: &mut DigestSum,
        change: impl FnOnce(&mut Code),
    ) {
        let Some(slot) = self.find(hash) else { return };
        let code = self.codes.at_mut(slot);
        let old_digest = code.digest();
        change(code);
        state_hash.replace(old_digest, code.digest());
    }

    /// Takes (1) or returns (-1) a use, unless the code's set was deleted.
    pub(crate) fn count_use(
        &mut self,
        CodeUse { hash, set }: CodeUse,
        delta: i32,
        state_hash: &mut DigestSum,
    ) {
        if self.sets.contains_key(&set) {
            self.change_code(&hash, state_hash, |code| {
                debug_assert!(
                    delta > 0 || code.use_count > 0 || has_injected_bug(),
                    "a code's use is returned only once, after it was taken"
                );
                code.use_count = code.use_count.saturating_add_signed(delta)
            });
            self.change_set(set, state_hash, |set| {
                debug_assert!(
                    delta > 0 || set.use_count > 0 || has_injected_bug(),
                    "a set counts the uses of all its codes"
                );
                set.use_count = set.use_count.saturating_add_signed(delta.into())
            });
        }
    }

    pub(crate) fn snapshot(&self) -> CodesSnapshot {
        CodesSnapshot {
            next_set_id: self.next_set_id,
            sets: Arc::clone(&self.sets),
            codes: self.codes.snapshot(),
        }
    }

    pub(crate) fn prefetch<'a>(&self, hashes: impl Iterator<Item = &'a CodeHash> + Clone) {
        let Some(index) = &self.index else { return };
        index.prefetch(hashes.clone().map(index_hash));
        let slots = hashes.filter_map(|hash| index.find_unverified(index_hash(hash)));
        for slot in slots {
            _ = std::hint::black_box(self.codes.at(slot).use_count);
        }
    }

    fn find(&self, hash: &CodeHash) -> Option<StorageSlot> {
        self.index.as_ref()?.find(index_hash(hash), |slot| self.codes.at(slot).hash == *hash)
    }
}

pub(crate) fn index_hash(hash: &CodeHash) -> u64 {
    hashing::hash_random_bits(u64::from_le_bytes(hash.as_chunks().0[0]))
}

fn set_digest(id: CodeSetId, set: &CodeSetView) -> u64 {
    DigestMixer::new(DigestKind::CodeSet).mix_u64(id).mix_encoded(set).finish()
}

/// Returns 0 before the first set, which keeps the state hashes of earlier releases valid.
fn count_digest(next_set_id: CodeSetId) -> u64 {
    if next_set_id == 0 {
        0
    } else {
        DigestMixer::new(DigestKind::CodeSetCount).mix_u64(next_set_id).finish()
    }
}
