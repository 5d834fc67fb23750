//! Idempotency records: the result of each successful request that had an idempotency key. A record refers to
//! reservations, refunds and buyers by [`StorageSlot`]. Each record is kept for one day, measured by the
//! shard's replicated clock.

use std::sync::Arc;

use bincode::{Decode, Encode};

use super::state_hash::{DigestKind, DigestMixer};
use crate::containers::hash_index::{DuplicateKey, HashIndex};
use crate::containers::paged_queue::PagedQueue;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::types::limits::RECORD_RETENTION;
use crate::types::{CommandSuccess, IdempotencyFingerprint, UnixMillis};

/// The variant of a recorded [`CommandSuccess`]. The variant and [`IdempotencyRecord::subject`] are enough to
/// rebuild the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum ResultKind {
    Reserved,
    Ordered,
    Cancelled,
    CheckedOut,
    Confirmed,
    CheckoutAbandoned,
    CheckoutAbandonedAndExpired,
    Refunded,
    /// The whole result is stored. Used for rare commands, such as operator commands and reservation edits.
    StoredInFull,
    /// A payment attempt started. The value is the attempt's number.
    PaymentStarted(u8),
    RefundStarted,
}

impl ResultKind {
    /// Returns the number that represents this kind in the hash of the shard's state.
    fn hash_code(self) -> u64 {
        match self {
            ResultKind::Reserved => 0,
            ResultKind::Ordered => 1,
            ResultKind::Cancelled => 2,
            ResultKind::CheckedOut => 3,
            ResultKind::Confirmed => 4,
            ResultKind::CheckoutAbandoned => 5,
            ResultKind::CheckoutAbandonedAndExpired => 6,
            ResultKind::Refunded => 7,
            ResultKind::StoredInFull => 8,
            ResultKind::RefundStarted => 9,
            ResultKind::PaymentStarted(attempt) => 10 | u64::from(attempt) << 8,
        }
    }

    pub(crate) fn subject_kind(self) -> ResultObjectKind {
        match self {
            ResultKind::StoredInFull => ResultObjectKind::StoredResult,
            ResultKind::Refunded | ResultKind::RefundStarted => ResultObjectKind::Refund,
            _ => ResultObjectKind::Reservation,
        }
    }
}

/// The kind of object that a record's `subject` slot refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResultObjectKind {
    Reservation,
    Refund,
    /// A whole [`CommandSuccess`], kept in the [`IdempotencyStore`].
    StoredResult,
}

/// A recorded result. The objects that it refers to are retained at least as long as the record.
#[derive(Clone)]
pub(crate) struct IdempotencyRecord {
    pub(crate) key_fingerprint: IdempotencyFingerprint,
    pub(crate) created_at: UnixMillis,
    /// The slot of the reservation, refund or stored result. [`ResultKind::subject_kind`] says which.
    pub(crate) subject: StorageSlot,
    /// The buyer who sent the idempotency key, or [`NO_SLOT`] if an operator sent it. The owner is recorded
    /// because each buyer may have only a limited number of keys.
    pub(crate) owner: StorageSlot,
    pub(crate) kind: ResultKind,
}

impl IdempotencyRecord {
    pub(crate) fn expires_at(&self) -> UnixMillis {
        self.created_at.after(RECORD_RETENTION)
    }

    pub(crate) fn digest(&self, result_object_digest: u64, owner_hash: u64) -> u64 {
        DigestMixer::new(DigestKind::Idempotency)
            .mix_id(self.key_fingerprint.scope_hash)
            .mix_id(self.key_fingerprint.request_hash)
            .mix_u64(self.created_at.0)
            .mix_u64(self.kind.hash_code())
            .mix_u64(result_object_digest)
            .mix_u64(owner_hash)
            .finish()
    }
}

pub(crate) fn digest_of_result(result: &CommandSuccess) -> u64 {
    DigestMixer::new(DigestKind::Text).mix_encoded(result).finish()
}

/// All idempotency records, oldest first.
#[derive(Default)]
pub(crate) struct IdempotencyStore {
    records: PagedQueue<IdempotencyRecord>,
    index: HashIndex,
    stored_results: PagedSlab<Arc<CommandSuccess>>,
    operator_key_count: u32,
}

impl IdempotencyStore {
    pub(crate) fn find(&self, scope_hash: &[u8; 16]) -> Option<&IdempotencyRecord> {
        let is_match = |slot| {
            self.records.get(slot).is_some_and(|record| record.key_fingerprint.scope_hash == *scope_hash)
        };
        self.records.get(self.index.find(hashing::hash_scoped_key(scope_hash), is_match)?)
    }

    pub(crate) fn prefetch<'a>(&self, scope_hashes: impl Iterator<Item = &'a [u8; 16]>) {
        self.index.prefetch(scope_hashes.map(hashing::hash_scoped_key));
    }

    /// Adds a record. Its idempotency key must be new, and it must not be older than any stored record.
    pub(crate) fn add(&mut self, record: IdempotencyRecord) {
        debug_assert!(
            self.newest_created_at() <= Some(record.created_at),
            "records are added in the order in which they expire"
        );

        let hash = hashing::hash_scoped_key(&record.key_fingerprint.scope_hash);
        self.operator_key_count += u32::from(record.owner == NO_SLOT);
        let slot = self.records.push(record);
        self.index.insert(hash, slot);
    }

    /// Defers the indexing of added records until [`IdempotencyStore::finish_bulk_insert`].
    pub(crate) fn start_bulk_insert(&mut self) {
        self.index.start_bulk_insert();
    }

    pub(crate) fn finish_bulk_insert(&mut self) -> Result<(), DuplicateKey> {
        let scope_hash = |slot| self.records.get(slot).map(|record| record.key_fingerprint.scope_hash);
        self.index.finish_bulk_insert(|a, b| scope_hash(a) == scope_hash(b))
    }

    /// Removes the oldest record if it has expired by `now`.
    pub(crate) fn pop_expired(&mut self, now: UnixMillis) -> Option<IdempotencyRecord> {
        if self.records.nth(0)?.expires_at() > now {
            return None;
        }
        let (slot, record) = self.records.pop()?;
        self.index.remove(hashing::hash_scoped_key(&record.key_fingerprint.scope_hash), slot);
        self.operator_key_count -= u32::from(record.owner == NO_SLOT);
        Some(record)
    }

    /// Returns the expiry time of the `n`th oldest record, counting from 0.
    pub(crate) fn nth_expiry(&self, n: usize) -> Option<UnixMillis> {
        let record = self.records.nth(u32::try_from(n).ok()?)?;
        Some(record.expires_at())
    }

    pub(crate) fn newest_created_at(&self) -> Option<UnixMillis> {
        Some(self.records.nth(self.records.len().checked_sub(1)?)?.created_at)
    }

    pub(crate) fn record_at(&self, slot: StorageSlot) -> &IdempotencyRecord {
        self.records.get(slot).expect("a referenced slot is occupied")
    }

    /// Returns the slots of the matching records. Scans all records.
    pub(crate) fn slots_where(&self, is_match: impl Fn(&IdempotencyRecord) -> bool) -> Vec<StorageSlot> {
        self.records.enumerate().filter(|(_, record)| is_match(record)).map(|(slot, _)| slot).collect()
    }

    /// Moves a record from one buyer to another.
    pub(crate) fn set_owner(&mut self, slot: StorageSlot, owner: StorageSlot) {
        if let Some(record) = self.records.get_mut(slot) {
            record.owner = owner;
        }
    }

    pub(crate) fn replace_result(&mut self, slot: StorageSlot, result: CommandSuccess) {
        *self.stored_results.at_mut(slot) = Arc::new(result);
    }

    pub(crate) fn operator_key_count(&self) -> u32 {
        self.operator_key_count
    }

    pub(crate) fn store_result(&mut self, result: CommandSuccess) -> StorageSlot {
        self.stored_results.insert(Arc::new(result))
    }

    pub(crate) fn stored_result(&self, slot: StorageSlot) -> Option<&CommandSuccess> {
        self.stored_results.get(slot).map(|result| &**result)
    }

    pub(crate) fn remove_result(&mut self, slot: StorageSlot) -> Option<Arc<CommandSuccess>> {
        self.stored_results.remove(slot)
    }

    pub(crate) fn len(&self) -> u32 {
        self.records.len()
    }

    pub(crate) fn stored_results_len(&self) -> usize {
        self.stored_results.len()
    }

    pub(crate) fn snapshot(&self) -> (SlabSnapshot<IdempotencyRecord>, SlabSnapshot<Arc<CommandSuccess>>) {
        (self.records.snapshot(), self.stored_results.snapshot())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_is_56_bytes() {
        assert_eq!(size_of::<Option<IdempotencyRecord>>(), 56);
    }
}
