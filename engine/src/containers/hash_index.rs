//! A hash index from keys to slots (record indexes). A lookup usually reads one cache line.
//!
//! The index is split into many small partitions that grow independently. Each is an array of buckets, about
//! three quarters full. A bucket fills one cache line and stores each slot with a tag: 16 bits of the key's
//! hash. The tag rules out most mismatches without reading the record. It also selects the entry's home
//! bucket, where probing starts, so a partition can grow without reading any records.

use std::hint::black_box;

use super::StorageSlot;

/// Number of lookups that are prefetched together. Their data should fit in the L1 cache.
pub const PREFETCH_LOOKUP_COUNT: usize = 32;
/// Number of partitions. With ten million entries in the index, growing one partition moves only about five
/// thousand entries.
const PARTITION_COUNT: usize = 1 << 11;
/// Entries per bucket: as many as fit in a 64-byte cache line.
const BUCKET_CAPACITY: usize = 10;
/// A partition grows when its buckets would average more than this many entries.
const BUCKET_LOAD_MAX: usize = 8;
/// Entries per bucket after a bulk insert. It is below the maximum, so that the next inserts do not rehash
/// every partition.
const BUCKET_LOAD_BULK: usize = 7;

/// Two records have the same key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DuplicateKey;

/// Maps hashes to slots. The caller supplies the hash and compares the records.
pub(crate) struct HashIndex {
    partitions: Box<[Partition]>,
    /// The entries that [`HashIndex::finish_bulk_insert`] will insert. `None` outside a bulk insert.
    deferred_inserts: Option<Vec<BulkEntry>>,
}

#[derive(Clone, Copy, Default)]
struct BulkEntry {
    partition: u16,
    tag: u16,
    slot: StorageSlot,
}

impl Default for HashIndex {
    fn default() -> HashIndex {
        HashIndex {
            partitions: (0..PARTITION_COUNT).map(|_| Partition::default()).collect(),
            deferred_inserts: None,
        }
    }
}

// Without this, each crate that drops a shard compiles its own loop over the partitions. The tests' crates are not
// optimized, and would spend a sixth of their time in it.
impl Drop for HashIndex {
    fn drop(&mut self) {
        self.partitions = Box::default();
    }
}

impl HashIndex {
    /// Returns the slot with this hash for which `is_match` is true.
    pub(crate) fn find(&self, hash: u64, is_match: impl FnMut(StorageSlot) -> bool) -> Option<StorageSlot> {
        self.partitions[usize::from(partition_of(hash))].find(tag_of(hash), is_match)
    }

    /// Loads buckets into the CPU cache ahead of lookups or inserts. For each of the first
    /// [`PREFETCH_LOOKUP_COUNT`] hashes, loads the home bucket and the buckets that it overflows into.
    pub(crate) fn prefetch(&self, hashes: impl Iterator<Item = u64>) {
        let mut bucket_runs: [&[Bucket]; PREFETCH_LOOKUP_COUNT] = [&[]; PREFETCH_LOOKUP_COUNT];
        let mut run_count = 0;
        for (run, hash) in bucket_runs.iter_mut().zip(hashes) {
            let partition = &self.partitions[usize::from(partition_of(hash))];
            *run = &partition.buckets[partition.home_bucket(tag_of(hash))..];
            run_count += 1;
        }
        while run_count > 0 {
            // This loop does little besides reading memory, so that many reads fit in the CPU's out-of-order
            // window (about 200 instructions). Their cache misses then overlap.
            black_box(
                bucket_runs[..run_count]
                    .iter()
                    .filter_map(|run| run.first())
                    .fold(0, |all, bucket| all | bucket.len),
            );
            for index in 0..std::mem::take(&mut run_count) {
                let [bucket, rest @ ..] = bucket_runs[index] else { continue };
                bucket_runs[run_count] = rest;
                run_count += usize::from(bucket.continues_probe());
            }
        }
    }

    /// Returns the first slot whose tag matches, without comparing the record. That is usually the wanted
    /// slot.
    pub(crate) fn find_unverified(&self, hash: u64) -> Option<StorageSlot> {
        self.find(hash, |_| true)
    }

    /// Inserts a slot that is not present yet. Cost: O(1), plus an occasional rehash of one partition.
    pub(crate) fn insert(&mut self, hash: u64, slot: StorageSlot) {
        let partition = partition_of(hash);
        let tag = tag_of(hash);
        match &mut self.deferred_inserts {
            None => self.partitions[usize::from(partition)].insert(tag, slot),
            Some(entries) => entries.push(BulkEntry { partition, tag, slot }),
        }
    }

    /// Defers inserts until [`HashIndex::finish_bulk_insert`]. Until then, the inserted slots cannot be found
    /// or removed.
    pub(crate) fn start_bulk_insert(&mut self) {
        self.deferred_inserts.get_or_insert_default();
    }

    /// Performs the deferred inserts, if any. Partitions are filled one at a time, so that each partition
    /// stays in the CPU cache and grows only once.
    ///
    /// # Errors
    /// Fails if `have_same_key` is true for two slots. The index is then incomplete.
    pub(crate) fn finish_bulk_insert(
        &mut self,
        have_same_key: impl Fn(StorageSlot, StorageSlot) -> bool,
    ) -> Result<(), DuplicateKey> {
        let Some(entries) = self.deferred_inserts.take() else { return Ok(()) };
        for entries in sort_by_partition(entries).chunk_by(|a, b| a.partition == b.partition) {
            let partition = &mut self.partitions[usize::from(entries[0].partition)];
            partition.resize((partition.len + entries.len()).div_ceil(BUCKET_LOAD_BULK));
            for &BulkEntry { tag, slot, .. } in entries {
                if partition.find(tag, |other| have_same_key(other, slot)).is_some() {
                    return Err(DuplicateKey);
                }
                partition.insert(tag, slot);
            }
        }
        Ok(())
    }

    /// Removes a slot. Does nothing if it is absent.
    pub(crate) fn remove(&mut self, hash: u64, slot: StorageSlot) {
        self.partitions[usize::from(partition_of(hash))].remove(tag_of(hash), slot);
    }
}

/// Selects the partition from the high bits of the hash. The tag uses the low bits.
fn partition_of(hash: u64) -> u16 {
    u16::try_from(hash >> (u64::BITS - PARTITION_COUNT.ilog2())).unwrap_or(0)
}

fn tag_of(hash: u64) -> u16 {
    u16::try_from(hash & 0xffff).unwrap_or(0)
}

/// Uses a counting sort, which takes linear time.
fn sort_by_partition(entries: Vec<BulkEntry>) -> Vec<BulkEntry> {
    let mut positions = vec![0; PARTITION_COUNT];
    for entry in entries.iter() {
        positions[usize::from(entry.partition)] += 1;
    }
    positions.iter_mut().fold(0, |start, count| start + std::mem::replace(count, start));
    let mut sorted = vec![BulkEntry::default(); entries.len()];
    for entry in entries {
        let position = &mut positions[usize::from(entry.partition)];
        sorted[*position] = entry;
        *position += 1;
    }
    sorted
}

/// Buckets in tag order, with linear probing when an entry's home bucket is full.
#[derive(Default)]
struct Partition {
    buckets: Box<[Bucket]>,
    len: usize,
}

impl Partition {
    fn find(&self, tag: u16, mut is_match: impl FnMut(StorageSlot) -> bool) -> Option<StorageSlot> {
        let mut bucket_index = self.home_bucket(tag);
        for _ in 0..self.buckets.len() {
            let bucket = &self.buckets[bucket_index];
            let found = bucket
                .positions_with_tag(tag)
                .map(|position| bucket.slots[position])
                .find(|&slot| is_match(slot));
            if found.is_some() || bucket.overflow_count == 0 {
                return found;
            }
            bucket_index = self.next_bucket_index(bucket_index);
        }
        None
    }

    fn insert(&mut self, tag: u16, slot: StorageSlot) {
        if self.len >= self.buckets.len() * BUCKET_LOAD_MAX {
            // Grow by a quarter, but faster at first: the start of a burst would otherwise rehash all the time.
            let count = self.buckets.len();
            self.resize(count + (count / 4 + 1).max(count.min(16)));
        }
        self.len += 1;
        self.put(tag, slot);
    }

    fn remove(&mut self, tag: u16, slot: StorageSlot) {
        let position_in =
            |bucket: &Bucket| bucket.positions_with_tag(tag).find(|&position| bucket.slots[position] == slot);
        let found = self
            .probe_sequence(tag)
            .map(position_in)
            .enumerate()
            .find_map(|(distance, position)| Some((distance, position?)));
        let Some((distance, position)) = found else { return };
        let home = self.home_bucket(tag);
        let bucket_count = self.buckets.len();
        for offset in 0..distance {
            self.buckets[(home + offset) % bucket_count].decrement_overflow();
        }
        self.buckets[(home + distance) % bucket_count].remove_at(position);
        self.len -= 1;
        // Shrink when the buckets average less than one entry. The last bucket stays, so that a nearly empty
        // index does not allocate for each insert.
        if bucket_count > 1 && self.len < bucket_count {
            self.resize(bucket_count.div_ceil(4));
        }
    }

    /// Rehashes into `bucket_count` buckets. Entries keep their order, so reads and writes are sequential.
    fn resize(&mut self, bucket_count: usize) {
        let old_buckets = std::mem::replace(&mut self.buckets, vec![Bucket::default(); bucket_count].into());
        for bucket in old_buckets {
            for position in 0..usize::from(bucket.len) {
                self.put(bucket.tags[position], bucket.slots[position]);
            }
        }
    }

    /// Stores an entry in the first bucket with space, starting at its home bucket. Such a bucket always
    /// exists, because the partition grows before it is full.
    fn put(&mut self, tag: u16, slot: StorageSlot) {
        let mut bucket_index = self.home_bucket(tag);
        while !self.buckets[bucket_index].put(tag, slot) {
            bucket_index = self.next_bucket_index(bucket_index);
        }
    }

    fn next_bucket_index(&self, bucket_index: usize) -> usize {
        if bucket_index + 1 == self.buckets.len() { 0 } else { bucket_index + 1 }
    }

    /// Iterates over all buckets, starting at the tag's home bucket and wrapping around.
    fn probe_sequence(&self, tag: u16) -> impl Iterator<Item = &Bucket> {
        let (before, from_home) = self.buckets.split_at(self.home_bucket(tag));
        from_home.iter().chain(before)
    }

    /// Returns the index of the tag's home bucket, by scaling the tag to the bucket count.
    fn home_bucket(&self, tag: u16) -> usize {
        (usize::from(tag) * self.buckets.len()) >> 16
    }
}

/// One cache line of entries.
#[derive(Clone, Default)]
#[repr(align(64))]
struct Bucket {
    tags: [u16; BUCKET_CAPACITY],
    slots: [StorageSlot; BUCKET_CAPACITY],
    len: u16,
    /// The number of entries that overflowed past this bucket. Once saturated, it never decreases.
    overflow_count: u16,
}

impl Bucket {
    /// Iterates over the positions of the entries with this tag.
    fn positions_with_tag(&self, tag: u16) -> impl Iterator<Item = usize> + use<> {
        let match_mask = || {
            (0..BUCKET_CAPACITY)
                .fold(0_u32, |mask, position| mask | u32::from(self.tags[position] == tag) << position)
        };
        // Fast path: a lookup of an absent key usually matches no tag, which a few SIMD instructions detect.
        let has_match = self.tags.iter().fold(false, |has_match, &other| has_match | (other == tag));
        let mut remaining = if has_match { match_mask() & ((1 << self.len) - 1) } else { 0 };
        std::iter::from_fn(move || {
            let position = remaining.trailing_zeros() as usize;
            remaining &= remaining.wrapping_sub(1);
            (position < BUCKET_CAPACITY).then_some(position)
        })
    }

    /// Returns whether an unsuccessful lookup or an insert continues to the next bucket.
    fn continues_probe(&self) -> bool {
        (self.overflow_count > 0) | (usize::from(self.len) == BUCKET_CAPACITY)
    }

    /// Adds an entry. If the bucket is full, counts an overflow and returns `false`.
    fn put(&mut self, tag: u16, slot: StorageSlot) -> bool {
        let position = usize::from(self.len);
        if position == BUCKET_CAPACITY {
            self.overflow_count = self.overflow_count.saturating_add(1);
            return false;
        }
        self.tags[position] = tag;
        self.slots[position] = slot;
        self.len += 1;
        true
    }

    fn remove_at(&mut self, position: usize) {
        self.len -= 1;
        let last = usize::from(self.len);
        self.tags[position] = self.tags[last];
        self.slots[position] = self.slots[last];
    }

    fn decrement_overflow(&mut self) {
        if self.overflow_count < u16::MAX {
            self.overflow_count -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::containers::hashing;

    fn hash(slot: StorageSlot) -> u64 {
        hashing::hash_random_bits(u64::from(slot))
    }

    fn contains(index: &HashIndex, slot: StorageSlot) -> bool {
        index.find(hash(slot), |other| other == slot).is_some()
    }

    #[test]
    fn bucket_is_one_cache_line() {
        assert_eq!(size_of::<Bucket>(), 64);
    }

    #[test]
    fn finds_entries_until_removed() {
        let mut index = HashIndex::default();
        (0..50_000).for_each(|slot| index.insert(hash(slot), slot));
        (0..50_000).step_by(2).for_each(|slot| index.remove(hash(slot), slot));
        assert!((0..50_000).all(|slot| contains(&index, slot) == (slot % 2 == 1)));
        (0..50_000).for_each(|slot| index.remove(hash(slot), slot));
        assert!(index.partitions.iter().all(|partition| partition.len == 0));
        assert!(
            index
                .partitions
                .iter()
                .flat_map(|partition| &partition.buckets)
                .all(|bucket| bucket.len + bucket.overflow_count == 0)
        );
    }

    #[test]
    fn finds_entries_through_repeated_inserts_and_removals() {
        let mut index = HashIndex::default();
        for round in 0..20 {
            let (first, last) = (round * 7_000, round * 7_000 + 20_000);
            (first..last).filter(|&slot| round == 0 || slot >= first + 13_000).for_each(|slot| {
                index.insert(hash(slot), slot);
            });
            assert!((first..last).all(|slot| contains(&index, slot)));
            (first..first + 7_000).for_each(|slot| index.remove(hash(slot), slot));
            assert!((first..first + 7_000).all(|slot| !contains(&index, slot)));
        }
    }

    #[test]
    fn bulk_insert_equals_single_inserts() {
        for (single_insert_count, total_count) in [(0, 0), (0, 1), (0, 60_000), (30_000, 60_000)] {
            let mut index = HashIndex::default();
            (0..single_insert_count).for_each(|slot| index.insert(hash(slot), slot));
            index.start_bulk_insert();
            (single_insert_count..total_count).for_each(|slot| index.insert(hash(slot), slot));
            assert_eq!(index.finish_bulk_insert(|a, b| a == b), Ok(()));
            assert!((0..2 * total_count).all(|slot| contains(&index, slot) == (slot < total_count)));
            (total_count..2 * total_count).for_each(|slot| index.insert(hash(slot), slot));
            (0..2 * total_count).step_by(2).for_each(|slot| index.remove(hash(slot), slot));
            assert!((0..2 * total_count).all(|slot| contains(&index, slot) == (slot % 2 == 1)));
        }
    }

    #[test]
    fn distinguishes_colliding_entries() {
        let mut partition = Partition::default();
        (0..70_000).for_each(|slot| partition.insert(7, slot));
        for slot in [0, 9, 10, 35_000, 69_999] {
            assert_eq!(partition.find(7, |other| other == slot), Some(slot));
            partition.remove(7, slot);
            partition.remove(7, slot);
            assert_eq!(partition.find(7, |other| other == slot), None);
        }
        assert_eq!(partition.find(7, |_| false), None);
        assert_eq!(partition.len, 69_995);
    }

    #[test]
    fn entry_takes_eight_to_ten_bytes() {
        let mut index = HashIndex::default();
        let bytes_per_entry_samples = (0..4_000_000).filter_map(|slot| {
            index.insert(hash(slot), slot);
            let is_sampled = slot > 1_000_000 && slot % 100_000 == 0;
            let bucket_count =
                || index.partitions.iter().map(|partition| partition.buckets.len()).sum::<usize>();
            is_sampled.then(|| bucket_count() as f64 * 64.0 / f64::from(slot))
        });
        assert!(bytes_per_entry_samples.into_iter().all(|bytes| (8.0..=10.1).contains(&bytes)));
    }

    #[test]
    fn every_hash_maps_to_a_partition() {
        assert_eq!((partition_of(0), tag_of(0)), (0, 0));
        assert_eq!((usize::from(partition_of(u64::MAX)), tag_of(u64::MAX)), (PARTITION_COUNT - 1, u16::MAX));
    }
}
