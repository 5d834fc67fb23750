//! A hash index from keys to slots. A lookup usually reads one cache line, and the index grows incrementally.
//!
//! It is split into many small partitions, each an array of buckets about three quarters full. A bucket fills
//! one cache line and stores a 16-bit tag of each hash next to the slot. The tag rules out most mismatches
//! without reading the record. It also determines the bucket, so a partition can grow without reading any
//! records.

use std::hint::black_box;

use super::Slot;

/// Number of lookups, and therefore commands, prefetched together. Their data should fit in the L1 cache.
pub const AHEAD: usize = 32;
/// Number of partitions. At ten million entries, growing one moves about five thousand.
const PARTS: usize = 1 << 11;
/// Entries per bucket: as many as fit in a 64-byte cache line.
const WIDTH: usize = 10;
/// A partition grows when its buckets would average more than this many entries.
const FULL: usize = 8;

/// Maps hashes to slots. The caller supplies the hash and compares the records.
pub(crate) struct Table {
    parts: Box<[Part]>,
}

impl Default for Table {
    fn default() -> Table {
        Table { parts: (0..PARTS).map(|_| Part::default()).collect() }
    }
}

impl Table {
    /// Returns the slot with this hash for which `is_match` is true.
    pub(crate) fn find(&self, hash: u64, is_it: impl FnMut(Slot) -> bool) -> Option<Slot> {
        self.parts[part(hash)].find(tag(hash), is_it)
    }

    /// Loads the cache lines for the first [`PREFETCH_WINDOW`] hashes ahead of a lookup or insert: each home
    /// bucket, then the buckets that it overflows into.
    pub(crate) fn warm(&self, hashes: impl Iterator<Item = u64>) {
        let (mut runs, mut count): ([&[Bucket]; AHEAD], _) = ([&[]; AHEAD], 0);
        for (run, hash) in runs.iter_mut().zip(hashes) {
            let part = &self.parts[part(hash)];
            *run = &part.buckets[part.home(tag(hash))..];
            count += 1;
        }
        while count > 0 {
            // Only loads here: the CPU overlaps the cache misses within its next 200 or so instructions.
            black_box(
                runs[..count].iter().filter_map(|run| run.first()).fold(0, |all, bucket| all | bucket.len),
            );
            for index in 0..std::mem::take(&mut count) {
                let [bucket, behind @ ..] = runs[index] else { continue };
                runs[count] = behind;
                count += usize::from(bucket.spills());
            }
        }
    }

    /// Returns the first slot whose tag matches, without comparing the record. It is usually right.
    pub(crate) fn likely(&self, hash: u64) -> Option<Slot> {
        self.find(hash, |_| true)
    }

    /// Inserts a slot that is not present yet. Cost: O(1), plus an occasional rehash of one partition.
    pub(crate) fn insert(&mut self, hash: u64, slot: Slot) {
        self.parts[part(hash)].insert(tag(hash), slot);
    }

    /// Removes a slot. Does nothing if it is absent.
    pub(crate) fn remove(&mut self, hash: u64, slot: Slot) {
        self.parts[part(hash)].remove(tag(hash), slot);
    }
}

/// Selects the partition from the high bits of the hash. The tag uses the low bits.
fn part(hash: u64) -> usize {
    usize::try_from(hash >> 53).map_or(0, |part| part % PARTS)
}

fn tag(hash: u64) -> u16 {
    u16::try_from(hash & 0xffff).unwrap_or(0)
}

/// Buckets in tag order, with linear probing when an entry's home bucket is full.
#[derive(Default)]
struct Part {
    buckets: Box<[Bucket]>,
    len: usize,
}

impl Part {
    fn find(&self, tag: u16, mut is_it: impl FnMut(Slot) -> bool) -> Option<Slot> {
        let mut number = self.home(tag);
        for _ in 0..self.buckets.len() {
            let bucket = &self.buckets[number];
            let found = bucket.with_tag(tag).map(|place| bucket.slots[place]).find(|&slot| is_it(slot));
            if found.is_some() || bucket.passed == 0 {
                return found;
            }
            number = self.behind(number);
        }
        None
    }

    fn insert(&mut self, tag: u16, slot: Slot) {
        if self.len >= self.buckets.len() * FULL {
            self.grow();
        }
        self.len += 1;
        self.put(tag, slot);
    }

    fn remove(&mut self, tag: u16, slot: Slot) {
        let holds = |bucket: &Bucket| bucket.with_tag(tag).find(|&place| bucket.slots[place] == slot);
        let found = self
            .starting_at(tag)
            .map(holds)
            .enumerate()
            .find_map(|(distance, place)| Some((distance, place?)));
        let Some((distance, place)) = found else { return };
        let (home, count) = (self.home(tag), self.buckets.len());
        for passed in 0..distance {
            self.buckets[(home + passed) % count].unpass();
        }
        self.buckets[(home + distance) % count].take(place);
        self.len -= 1;
    }

    /// Grows by a quarter. Entries keep their order, so reads and writes are sequential.
    fn grow(&mut self) {
        let count = self.buckets.len() + self.buckets.len() / 4 + 1;
        let old = std::mem::replace(&mut self.buckets, vec![Bucket::default(); count].into());
        for bucket in old {
            (0..usize::from(bucket.len)).for_each(|place| self.put(bucket.tags[place], bucket.slots[place]));
        }
    }

    /// Always finds space, because the partition grows before it is full.
    fn put(&mut self, tag: u16, slot: Slot) {
        let mut number = self.home(tag);
        while !self.buckets[number].put(tag, slot) {
            number = self.behind(number);
        }
    }

    /// Returns the next bucket, wrapping around.
    fn behind(&self, number: usize) -> usize {
        if number + 1 == self.buckets.len() { 0 } else { number + 1 }
    }

    /// Iterates over all buckets, starting at the tag's home bucket and wrapping around.
    fn starting_at(&self, tag: u16) -> impl Iterator<Item = &Bucket> {
        let (before, from) = self.buckets.split_at(self.home(tag));
        from.iter().chain(before)
    }

    /// Maps a tag to its home bucket, for any bucket count.
    fn home(&self, tag: u16) -> usize {
        (usize::from(tag) * self.buckets.len()) >> 16
    }
}

/// One cache line of entries.
#[derive(Clone, Default)]
#[repr(align(64))]
struct Bucket {
    tags: [u16; WIDTH],
    slots: [Slot; WIDTH],
    len: u16,
    /// The number of entries that overflowed past this bucket. Once saturated, it never decreases.
    passed: u16,
}

impl Bucket {
    /// Iterates over the positions of the entries with this tag.
    fn with_tag(&self, tag: u16) -> impl Iterator<Item = usize> + use<> {
        let equal =
            || (0..WIDTH).fold(0_u32, |equal, place| equal | u32::from(self.tags[place] == tag) << place);
        // Fast path: new buyers, keys and ids have no match, which a few SIMD instructions detect.
        let is_any = self.tags.iter().fold(false, |is_any, &other| is_any | (other == tag));
        let mut left = if is_any { equal() & ((1 << self.len) - 1) } else { 0 };
        std::iter::from_fn(move || {
            let place = left.trailing_zeros() as usize;
            left &= left.wrapping_sub(1);
            (place < WIDTH).then_some(place)
        })
    }

    /// Returns whether an unsuccessful lookup or an insert continues to the next bucket.
    fn spills(&self) -> bool {
        (self.passed > 0) | (usize::from(self.len) == WIDTH)
    }

    /// Adds an entry. If the bucket is full, counts an overflow and returns `false`.
    fn put(&mut self, tag: u16, slot: Slot) -> bool {
        let place = usize::from(self.len);
        if place == WIDTH {
            self.passed = self.passed.saturating_add(1);
            return false;
        }
        (self.tags[place], self.slots[place]) = (tag, slot);
        self.len += 1;
        true
    }

    fn take(&mut self, place: usize) {
        self.len -= 1;
        let last = usize::from(self.len);
        (self.tags[place], self.slots[place]) = (self.tags[last], self.slots[last]);
    }

    fn unpass(&mut self) {
        if self.passed < u16::MAX {
            self.passed -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::keyed;

    fn hash(slot: Slot) -> u64 {
        keyed::of_random(u64::from(slot))
    }

    fn found(table: &Table, slot: Slot) -> bool {
        table.find(hash(slot), |other| other == slot).is_some()
    }

    #[test]
    fn a_bucket_is_a_line_of_memory() {
        assert_eq!(size_of::<Bucket>(), 64);
    }

    #[test]
    fn what_was_inserted_is_found_until_it_is_removed() {
        let mut table = Table::default();
        (0..50_000).for_each(|slot| table.insert(hash(slot), slot));
        (0..50_000).step_by(2).for_each(|slot| table.remove(hash(slot), slot));
        assert!((0..50_000).all(|slot| found(&table, slot) == (slot % 2 == 1)));
        (0..50_000).for_each(|slot| table.remove(hash(slot), slot));
        assert!(table.parts.iter().all(|part| part.len == 0));
        assert!(
            table.parts.iter().flat_map(|part| &part.buckets).all(|bucket| bucket.len + bucket.passed == 0)
        );
    }

    #[test]
    fn entries_that_come_and_go_are_found_at_any_load() {
        let mut table = Table::default();
        for round in 0..20 {
            let (first, last) = (round * 7_000, round * 7_000 + 20_000);
            (first..last).filter(|&slot| round == 0 || slot >= first + 13_000).for_each(|slot| {
                table.insert(hash(slot), slot);
            });
            assert!((first..last).all(|slot| found(&table, slot)));
            (first..first + 7_000).for_each(|slot| table.remove(hash(slot), slot));
            assert!((first..first + 7_000).all(|slot| !found(&table, slot)));
        }
    }

    #[test]
    fn entries_of_one_hash_are_told_apart() {
        let mut part = Part::default();
        (0..70_000).for_each(|slot| part.insert(7, slot));
        for slot in [0, 9, 10, 35_000, 69_999] {
            assert_eq!(part.find(7, |other| other == slot), Some(slot));
            part.remove(7, slot);
            part.remove(7, slot);
            assert_eq!(part.find(7, |other| other == slot), None);
        }
        assert_eq!(part.find(7, |_| false), None);
        assert_eq!(part.len, 69_995);
    }

    #[test]
    fn an_entry_takes_between_eight_and_ten_bytes() {
        let mut table = Table::default();
        let bytes = (0..4_000_000).filter_map(|slot| {
            table.insert(hash(slot), slot);
            let sampled = slot > 1_000_000 && slot % 100_000 == 0;
            let buckets = || table.parts.iter().map(|part| part.buckets.len()).sum::<usize>();
            sampled.then(|| buckets() as f64 * 64.0 / f64::from(slot))
        });
        assert!(bytes.into_iter().all(|bytes| (8.0..=10.1).contains(&bytes)));
    }

    #[test]
    fn all_hashes_have_a_part() {
        assert_eq!((part(0), tag(0)), (0, 0));
        assert_eq!((part(u64::MAX), tag(u64::MAX)), (PARTS - 1, u16::MAX));
    }
}
