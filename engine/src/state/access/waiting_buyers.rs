//! The buyers who wait in one queue, waitlist or draw, in serving order. They are stored in sorted chunks,
//! so an update shifts at most one chunk's elements, and a buyer's position is found by summing chunk
//! lengths.

use std::ops::Range;

use crate::containers::StorageSlot;

const CHUNK_LEN_MAX: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waiter {
    /// Unique within the list. Lower keys are served first.
    pub(crate) sort_key: u64,
    pub(crate) entry_slot: StorageSlot,
    pub(crate) quantity: u32,
}

#[derive(Default)]
pub(crate) struct SortedWaiters {
    /// No chunk is empty.
    chunks: Vec<Chunk>,
    /// The length of each chunk. The lengths are kept in their own array for speed, because every lookup of a
    /// buyer's position sums a range of them.
    chunk_lens: Vec<u32>,
    len: u32,
    total_units: u64,
}

struct Chunk {
    /// The upper bound of the chunk's keys. All keys in later chunks are higher.
    max_key: u64,
    min_quantity: u32,
    waiters: Vec<Waiter>,
}

impl Chunk {
    fn new(waiters: Vec<Waiter>) -> Chunk {
        Chunk {
            max_key: waiters.last().map_or(0, |waiter| waiter.sort_key),
            min_quantity: waiters.iter().map(|waiter| waiter.quantity).min().unwrap_or(0),
            waiters,
        }
    }

    fn count_before(&self, key: u64) -> usize {
        self.waiters.partition_point(|waiter| waiter.sort_key < key)
    }
}

impl SortedWaiters {
    pub(crate) fn len(&self) -> u32 {
        self.len
    }

    /// Returns the sum of all quantities.
    pub(crate) fn total_units(&self) -> u64 {
        self.total_units
    }

    pub(crate) fn first(&self) -> Option<Waiter> {
        self.chunks.first()?.waiters.first().copied()
    }

    /// Returns the first waiter whose quantity is at most `units`.
    pub(crate) fn first_that_fits(&self, units: u64) -> Option<Waiter> {
        if units == 0 {
            return None;
        }
        let chunk = self.chunks.iter().find(|chunk| u64::from(chunk.min_quantity) <= units)?;
        chunk.waiters.iter().find(|waiter| u64::from(waiter.quantity) <= units).copied()
    }

    pub(crate) fn get(&self, key: u64) -> Option<Waiter> {
        let chunk = self.chunks.get(self.chunk_index(key))?;
        chunk.waiters.get(chunk.count_before(key)).copied().filter(|waiter| waiter.sort_key == key)
    }

    /// Iterates over the waiters whose key is at least `key`.
    pub(crate) fn iter_from(&self, key: u64) -> impl Iterator<Item = &Waiter> {
        self.chunks[self.chunk_index(key)..]
            .iter()
            .flat_map(move |chunk| &chunk.waiters[chunk.count_before(key)..])
    }

    /// Returns the number of waiters with a lower key.
    pub(crate) fn count_before(&self, key: u64) -> u32 {
        let index = self.chunk_index(key);
        let (earlier, rest) = self.chunk_lens.split_at(index);
        // Sum the shorter side, so that a new buyer at the back costs O(1).
        let in_earlier_chunks = if earlier.len() <= rest.len() {
            earlier.iter().sum()
        } else {
            self.len - rest.iter().sum::<u32>()
        };
        in_earlier_chunks + self.chunks.get(index).map_or(0, |chunk| to_u32(chunk.count_before(key)))
    }

    pub(crate) fn insert(&mut self, waiter: Waiter) {
        self.len += 1;
        self.total_units += u64::from(waiter.quantity);
        let index = self.chunk_index(waiter.sort_key).min(self.chunks.len().saturating_sub(1));
        let has_room =
            |chunk: &&mut Chunk| chunk.waiters.len() < CHUNK_LEN_MAX || waiter.sort_key < chunk.max_key;
        // A waiter who belongs after a full last chunk starts a new chunk, and the full chunk is not split.
        // Waiters who arrive in key order therefore fill each chunk completely.
        let is_last = index + 1 >= self.chunks.len();
        let Some(chunk) = self.chunks.get_mut(index).filter(|chunk| has_room(chunk) || !is_last) else {
            return self.replace_chunks(self.chunks.len()..self.chunks.len(), [vec![waiter]]);
        };
        if chunk.waiters.len() == chunk.waiters.capacity() {
            // Grow in small steps, because `Vec`'s doubling would waste up to half of the memory.
            chunk.waiters.reserve_exact(chunk.waiters.len().clamp(4, CHUNK_LEN_MAX / 8));
        }
        chunk.waiters.insert(chunk.count_before(waiter.sort_key), waiter);
        self.chunk_lens[index] += 1;
        chunk.max_key = chunk.max_key.max(waiter.sort_key);
        chunk.min_quantity = chunk.min_quantity.min(waiter.quantity);
        if chunk.waiters.len() > CHUNK_LEN_MAX {
            let halves = chunk.waiters.split_at(CHUNK_LEN_MAX / 2);
            let halves = [halves.0.to_vec(), halves.1.to_vec()];
            self.replace_chunks(index..index + 1, halves);
        }
    }

    pub(crate) fn remove(&mut self, key: u64) {
        let index = self.chunk_index(key);
        let Some(chunk) = self.chunks.get_mut(index) else { return };
        let Ok(position) = chunk.waiters.binary_search_by_key(&key, |waiter| waiter.sort_key) else { return };
        let removed = chunk.waiters.remove(position);
        self.len -= 1;
        self.chunk_lens[index] -= 1;
        self.total_units -= u64::from(removed.quantity);
        chunk.max_key = chunk.waiters.last().map_or(0, |waiter| waiter.sort_key);
        if chunk.waiters.is_empty() {
            return self.replace_chunks(index..index + 1, []);
        }
        if !chunk.waiters.iter().any(|waiter| waiter.quantity == chunk.min_quantity) {
            *chunk = Chunk::new(std::mem::take(&mut chunk.waiters));
        }
        self.merge_with_next(index);
        self.merge_with_next(index.saturating_sub(1));
    }

    /// Merges the chunk at `index` with the next if both are small, so that removals leave no tiny chunks.
    fn merge_with_next(&mut self, index: usize) {
        if let Some([chunk, next]) = self.chunks.get(index..index + 2)
            && chunk.waiters.len() + next.waiters.len() <= CHUNK_LEN_MAX / 2
        {
            let merged = [&chunk.waiters[..], &next.waiters[..]].concat();
            self.replace_chunks(index..index + 2, [merged]);
        }
    }

    /// Replaces a range of chunks with one new chunk for each element of `replacements`.
    fn replace_chunks<const N: usize>(&mut self, chunk_range: Range<usize>, replacements: [Vec<Waiter>; N]) {
        self.chunk_lens.splice(chunk_range.clone(), replacements.iter().map(|waiters| to_u32(waiters.len())));
        self.chunks.splice(chunk_range, replacements.map(Chunk::new));
    }

    /// Returns the index of the first chunk that could contain `key`, or the number of chunks if none could.
    fn chunk_index(&self, key: u64) -> usize {
        self.chunks.partition_point(|chunk| chunk.max_key < key)
    }
}

fn to_u32(len: usize) -> u32 {
    u32::try_from(len).expect("a chunk is small")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::containers::hashing::hash_random_bits;

    #[test]
    fn waiters_match_btree_map_after_inserts_and_removals() {
        let (mut waiters, mut expected) = (SortedWaiters::default(), BTreeMap::new());
        for step in 0..40_000_u64 {
            let random = hash_random_bits(step);
            // Ascending keys first, then random ones; the last steps only remove.
            let sort_key = if step < 3_000 { step * 2 } else { random % 8_000 };
            if expected.remove(&sort_key).is_some() {
                waiters.remove(sort_key);
            } else if step < 15_000 {
                let quantity = if random >> 56 == 0 { 1 } else { 2 + u32::from(random >> 40 & 1 == 0) };
                let waiter = Waiter { sort_key, entry_slot: 0, quantity };
                expected.insert(sort_key, waiter);
                waiters.insert(waiter);
            }
            if step % 97 == 0 {
                assert_eq!(waiters.get(sort_key), expected.get(&sort_key).copied());
                assert_eq!(waiters.count_before(sort_key) as usize, expected.range(..sort_key).count());
                assert!(waiters.iter_from(sort_key).eq(expected.range(sort_key..).map(|(_, waiter)| waiter)));
                assert_eq!(waiters.first(), expected.values().next().copied());
                assert_eq!(
                    waiters.first_that_fits(1),
                    expected.values().find(|waiter| waiter.quantity == 1).copied()
                );
                assert_eq!(
                    waiters.total_units(),
                    expected.values().map(|waiter| u64::from(waiter.quantity)).sum()
                );
            }
        }
        assert_eq!((waiters.len() as usize, waiters.chunks.len()), (expected.len(), 1));
    }
}
