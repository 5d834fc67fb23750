//! Fixed-capacity table of per-key rate limiter state. It never rehashes or moves entries.

use std::convert::Infallible;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, OnceLock, PoisonError};

use governor::nanos::Nanos;
use governor::state::StateStore;

/// Number of entries in a row (one set of the set-associative table). Ten entries and the row's lock fill two
/// cache lines, which the CPU fetches together.
const SLOTS_PER_ROW: usize = 10;
/// Number of rows that are allocated together. Such a chunk is 64 KiB and is allocated on first use, which
/// takes a few microseconds.
const ROWS_PER_CHUNK: usize = 512;
const CHUNK_COUNT: usize = 256;

/// Set-associative map from a key to the time at which its token bucket is full again.
///
/// A time in the past is equivalent to no entry, so the table needs no periodic cleanup. A new key evicts the
/// entry with the earliest time in its row. The keys that have used the most tokens have the latest times, so
/// they are kept longest, however many other keys arrive. The table holds 1.3 million entries in 16 MiB.
///
/// Keys are distinguished by 49 bits of a keyed hash. With a million entries, the chance that a new key
/// shares another's bucket is one in hundreds of millions, and an attacker cannot search for a collision.
pub(crate) struct RateTable(Box<[OnceLock<Box<[Row]>>]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct HashedKey(u64);

/// Hasher for table keys, with a random seed per instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyHasher(RandomState);

impl KeyHasher {
    pub(crate) fn hash_key(&self, value: &impl Hash) -> HashedKey {
        HashedKey(self.0.hash_one(value))
    }
}

#[derive(Default)]
#[repr(align(128))]
struct Row(Mutex<RowSlots>);

#[derive(Clone, Copy, Default)]
struct RowSlots {
    /// Low 32 bits of each key's hash.
    hash_tags: [u32; SLOTS_PER_ROW],
    /// When each key's token bucket is full again, in nanoseconds on the caller's clock. 0 if unused.
    refilled_at_nanos: [u64; SLOTS_PER_ROW],
}

impl Default for RateTable {
    fn default() -> RateTable {
        RateTable((0..CHUNK_COUNT).map(|_| OnceLock::new()).collect())
    }
}

impl RateTable {
    /// Returns the time stored for `key` without modifying it.
    pub(crate) fn get(&self, key: HashedKey) -> Option<Nanos> {
        self.measure_and_replace(&key, Err::<((), Nanos), _>).err().flatten()
    }

    /// Replaces the time of `key`. `change` maps the stored time to a result and the new time.
    pub(crate) fn update<T>(&self, key: HashedKey, change: impl Fn(Option<Nanos>) -> (T, Nanos)) -> T {
        let Ok(result) = self.measure_and_replace(&key, |time| Ok::<_, Infallible>(change(time)));
        result
    }

    /// Returns the row and tag of `key`, which come from disjoint bits of the hash.
    #[expect(clippy::cast_possible_truncation, reason = "truncating a hash is intended")]
    fn row_and_tag(&self, key: HashedKey) -> (&Row, u32) {
        let (index, tag) = ((key.0 >> 32) as usize, key.0 as u32);
        let chunk = &self.0[index % CHUNK_COUNT];
        let rows = chunk.get_or_init(|| (0..ROWS_PER_CHUNK).map(|_| Row::default()).collect());
        (&rows[index / CHUNK_COUNT % ROWS_PER_CHUNK], tag)
    }
}

impl StateStore for RateTable {
    type Key = HashedKey;

    fn measure_and_replace<T, F, E>(&self, key: &HashedKey, measure: F) -> Result<T, E>
    where
        F: Fn(Option<Nanos>) -> Result<(T, Nanos), E>,
    {
        let (row, tag) = self.row_and_tag(*key);
        // Poisoning is ignored: no code panics while holding the lock.
        let mut slots = row.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (index, is_present) = slots.find(tag);
        let (outcome, time) = measure(is_present.then(|| slots.refilled_at_nanos[index].into()))?;
        slots.hash_tags[index] = tag;
        slots.refilled_at_nanos[index] = time.into();
        Ok(outcome)
    }
}

impl RowSlots {
    /// Returns the slot that holds `tag` and `true`, or the slot to evict and `false`.
    fn find(&self, tag: u32) -> (usize, bool) {
        if let Some(index) = self.hash_tags.iter().position(|stored| *stored == tag) {
            return (index, true);
        }
        let earliest = (0..SLOTS_PER_ROW).min_by_key(|&index| self.refilled_at_nanos[index]);
        (earliest.unwrap_or_default(), false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores `time` for `key` and returns the previous value.
    fn replace_time(table: &RateTable, key: HashedKey, time: u64) -> Option<u64> {
        table.update(key, |previous| (previous.map(u64::from), time.into()))
    }

    #[test]
    fn row_is_two_cache_lines() {
        assert_eq!(size_of::<Row>(), 128);
    }

    #[test]
    fn stores_one_time_per_key() {
        let (table, hasher) = (RateTable::default(), KeyHasher::default());
        let keys: Vec<HashedKey> = (0..100_000).map(|number: u32| hasher.hash_key(&number)).collect();
        for (time, key) in (1..).zip(&keys) {
            assert_eq!(replace_time(&table, *key, time), None);
        }
        for (time, key) in (1..).zip(&keys) {
            assert_eq!(table.get(*key).map(u64::from), Some(time));
            assert_eq!(replace_time(&table, *key, time), Some(time));
        }
    }

    #[test]
    fn full_row_evicts_earliest_entry() {
        let table = RateTable::default();
        // These keys share a row and differ only in their tag.
        let key = |tag: u64| HashedKey(7 << 32 | tag);
        for tag in 1..=10 {
            assert_eq!(replace_time(&table, key(tag), 100 + tag), None);
        }
        assert_eq!(replace_time(&table, key(1), 200), Some(101));
        assert_eq!(replace_time(&table, key(11), 150), None);
        assert_eq!(replace_time(&table, key(1), 200), Some(200));
        assert_eq!(replace_time(&table, key(3), 103), Some(103));
        assert_eq!(replace_time(&table, key(2), 102), None, "the earliest entry was evicted");
    }
}
