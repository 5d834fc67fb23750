//! Sorted indexes for listing a shard's reservations or orders.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{IndexKeys, ListFilter, ListedRecord};
use crate::containers::{StorageSlot, hashing};
use crate::snapshot::StateSnapshot;
use crate::types::ProductId;
use crate::types::list_cursor::ListCursor;

/// Indexes each record by group, by product, by buyer and by its optional reference (an id that the merchant assigns).
pub(super) struct RecordIndex {
    by_group: BTreeSet<IndexEntry>,
    by_product: BTreeSet<IndexEntry>,
    /// Carts, by the hash of each product after the first.
    by_line: BTreeSet<IndexEntry>,
    by_buyer: BTreeSet<IndexEntry>,
    by_reference: BTreeSet<IndexEntry>,
}

impl RecordIndex {
    pub(super) fn new<T: ListedRecord>(state: &StateSnapshot) -> RecordIndex {
        let records = || T::records_in(state).enumerate();
        RecordIndex {
            by_group: records().map(|(slot, record)| group_entry(state, slot, record)).collect(),
            by_product: records().map(|(slot, record)| product_entry(state, slot, record)).collect(),
            by_line: records().flat_map(|(slot, record)| line_entries(state, slot, record)).collect(),
            by_buyer: records().map(|(slot, record)| buyer_entry(state, slot, record)).collect(),
            by_reference: records()
                .filter_map(|(slot, record)| reference_entry(state, slot, record))
                .collect(),
        }
    }

    /// Updates the index to snapshot `new`. The index must currently reflect snapshot `old`.
    pub(super) fn update<T: ListedRecord>(&mut self, old: &StateSnapshot, new: &StateSnapshot) {
        for (slot, before, after) in T::records_in(new).diff(T::records_in(old)) {
            let old_and_new_entries = |make_entry: fn(&StateSnapshot, StorageSlot, &T) -> IndexEntry| {
                (
                    before.map(|record| make_entry(old, slot, record)),
                    after.map(|record| make_entry(new, slot, record)),
                )
            };
            replace_entry(&mut self.by_group, old_and_new_entries(group_entry));
            replace_entry(&mut self.by_product, old_and_new_entries(product_entry));
            for entry in before.into_iter().flat_map(|record| line_entries(old, slot, record)) {
                self.by_line.remove(&entry);
            }
            self.by_line.extend(after.into_iter().flat_map(|record| line_entries(new, slot, record)));
            replace_entry(&mut self.by_buyer, old_and_new_entries(buyer_entry));
            let reference_entry_in = |state, record: Option<&T>| reference_entry(state, slot, record?);
            replace_entry(
                &mut self.by_reference,
                (reference_entry_in(old, before), reference_entry_in(new, after)),
            );
        }
    }

    /// Returns sorted scans that start at the cursor `after` and together cover all matches of `filter`.
    /// They may include records that do not match, so the caller must apply the filter too.
    pub(super) fn scans<'a, T: ListedRecord>(
        &'a self,
        state: &StateSnapshot,
        product_slots: &BTreeMap<ProductId, StorageSlot>,
        filter: &ListFilter<T::Status>,
        after: Option<ListCursor>,
    ) -> impl Iterator<Item = impl Iterator<Item = IndexEntry> + use<'a, T>> + use<'a, T> {
        let hash_as_indexed_values =
            |text: &str| vec![short_hash(hashing::hash_text(&state.hash_key_or_zero(), text))];
        let (entries, indexed_values) = match filter {
            // Prefer the buyer index, so that a buyer's request never scans the records of others.
            ListFilter { buyer: Some(buyer), .. } => (&self.by_buyer, hash_as_indexed_values(buyer)),
            ListFilter { reference: Some(reference), .. } => {
                (&self.by_reference, hash_as_indexed_values(reference))
            }
            ListFilter { product: Some(id), .. } => {
                (&self.by_product, product_slots.get(id).copied().into_iter().collect())
            }
            ListFilter { group: Some(group), .. } => {
                let member = group.products_in(product_slots, None).next();
                (&self.by_group, Vec::from_iter(member.map(|&slot| state.products.at(slot).group_number)))
            }
            _ => (&self.by_group, self.groups_with_records()),
        };

        let status = filter.status.map(T::status_code);
        let line_product =
            filter.product.as_ref().filter(|_| filter.buyer.is_none() && filter.reference.is_none());
        let line_values = line_product.map(|id| hash_as_indexed_values(id)).unwrap_or_default();
        [(entries, indexed_values), (&self.by_line, line_values)].into_iter().flat_map(
            move |(entries, values)| {
                let buckets =
                    values.into_iter().flat_map(move |value| BucketKey::for_value_and_status(value, status));
                buckets.map(move |bucket| scan_bucket(entries, bucket, after))
            },
        )
    }

    /// Most groups of a large shop have none, because old records leave memory.
    fn groups_with_records(&self) -> Vec<u32> {
        let next_group = |group| {
            let start = IndexEntry { bucket: BucketKey::new(group, 0), sort_key: 0, slot: 0 };
            self.by_group.range(start..).next().map(|entry| entry.bucket.indexed_value())
        };
        std::iter::successors(next_group(0), |group| next_group(group + 1)).collect()
    }
}

fn group_entry<T: ListedRecord>(state: &StateSnapshot, slot: StorageSlot, record: &T) -> IndexEntry {
    let IndexKeys { product_slot, status_code, cursor, .. } = record.index_keys();
    IndexEntry::new(BucketKey::new(state.products.at(product_slot).group_number, status_code), cursor, slot)
}

fn product_entry<T: ListedRecord>(_: &StateSnapshot, slot: StorageSlot, record: &T) -> IndexEntry {
    let IndexKeys { product_slot, status_code, cursor, .. } = record.index_keys();
    IndexEntry::new(BucketKey::new(product_slot, status_code), cursor, slot)
}

fn line_entries<T: ListedRecord>(
    state: &StateSnapshot,
    slot: StorageSlot,
    record: &T,
) -> impl Iterator<Item = IndexEntry> {
    record.optional().more_lines().iter().map(move |line| {
        let IndexKeys { status_code, cursor, .. } = record.index_keys();
        let hash = hashing::hash_text(&state.hash_key_or_zero(), &line.product);
        IndexEntry::new(BucketKey::new(short_hash(hash), status_code), cursor, slot)
    })
}

fn buyer_entry<T: ListedRecord>(state: &StateSnapshot, slot: StorageSlot, record: &T) -> IndexEntry {
    let IndexKeys { buyer_slot, status_code, cursor, .. } = record.index_keys();
    IndexEntry::new(BucketKey::new(short_hash(state.buyer_id_hash(buyer_slot)), status_code), cursor, slot)
}

fn reference_entry<T: ListedRecord>(
    state: &StateSnapshot,
    slot: StorageSlot,
    record: &T,
) -> Option<IndexEntry> {
    let hash = hashing::hash_text(&state.hash_key_or_zero(), record.optional().reference()?);
    let IndexKeys { status_code, cursor, .. } = record.index_keys();
    Some(IndexEntry::new(BucketKey::new(short_hash(hash), status_code), cursor, slot))
}

fn replace_entry(entries: &mut BTreeSet<IndexEntry>, (old, new): (Option<IndexEntry>, Option<IndexEntry>)) {
    if old != new {
        if let Some(old) = old {
            entries.remove(&old);
        }
        entries.extend(new);
    }
}

/// Starts with the entries that tie with `after`.
pub(super) fn scan_bucket(
    entries: &BTreeSet<IndexEntry>,
    bucket: BucketKey,
    after: Option<ListCursor>,
) -> impl Iterator<Item = IndexEntry> {
    let start = IndexEntry { bucket, sort_key: after.map_or(0, ListCursor::sort_key), slot: 0 };
    entries.range(start..).copied().take_while(move |entry| entry.bucket == bucket)
}

/// Returns the high 32 bits of a hash.
pub(super) fn short_hash(hash: u64) -> u32 {
    (hash >> 32) as u32
}

/// The key shared by all entries with the same status and indexed value. The indexed value is a group's number, a product's
/// storage slot, or the hash of a buyer id or reference.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BucketKey(u32);

/// Number of low bits of a [`BucketKey`] that hold the status.
const STATUS_BITS: u32 = 3;

impl BucketKey {
    /// Drops the highest bits of `indexed_value` to make room for the status. A product's storage slot never
    /// uses those bits. A hash does, so more hashes collide, and the caller's filter removes the wrong
    /// records.
    pub(super) fn new(indexed_value: u32, status: u8) -> BucketKey {
        BucketKey(indexed_value << STATUS_BITS | u32::from(status))
    }

    fn indexed_value(self) -> u32 {
        self.0 >> STATUS_BITS
    }

    /// Returns the bucket of `indexed_value` for `status`, or its buckets for all statuses if `status` is
    /// `None`.
    fn for_value_and_status(indexed_value: u32, status: Option<u8>) -> impl Iterator<Item = BucketKey> {
        let statuses = status.map_or(0..1 << STATUS_BITS, |status| status..status + 1);
        statuses.map(move |status| BucketKey::new(indexed_value, status))
    }
}

/// The sort key and the storage slot of one record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IndexEntry {
    bucket: BucketKey,
    pub(super) sort_key: u64,
    pub(super) slot: StorageSlot,
}

impl IndexEntry {
    pub(super) fn new(bucket: BucketKey, cursor: ListCursor, slot: StorageSlot) -> IndexEntry {
        IndexEntry { bucket, sort_key: cursor.sort_key(), slot }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_16_bytes() {
        assert_eq!(size_of::<IndexEntry>(), 16);
    }
}
