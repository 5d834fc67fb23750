//! Fixed-capacity table of per-key rate limiter state. It never rehashes or moves entries.

use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, OnceLock, PoisonError};

use governor::nanos::Nanos;
use governor::state::StateStore;

/// Ten tags, their timestamps and the lock fill two cache lines, which the CPU fetches together.
const ROW: usize = 10;
/// A chunk is 64 KiB and is allocated on first use, which takes a few microseconds.
const DRAWER: usize = 512;
const DRAWERS: usize = 256;

/// Set-associative map from a key to the time at which its bucket is full again.
///
/// A past time is equivalent to no entry, so the table needs no sweeping: a new key evicts the entry with the
/// earliest time in its row. The heaviest users are therefore kept longest, however many other keys arrive.
/// The table holds 1.3 million entries in 16 MiB.
///
/// Keys are distinguished by 49 bits of a keyed hash. With a million entries, the chance that a new key
/// shares a bucket is one in hundreds of millions, and an attacker cannot search for a collision.
pub(crate) struct Table(Box<[OnceLock<Box<[Row]>>]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Key(u64);

/// Hasher for table keys, with a random seed per instance.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(RandomState);

impl Keys {
    pub(crate) fn of(&self, thing: &impl Hash) -> Key {
        Key(self.0.hash_one(thing))
    }
}

#[derive(Default)]
#[repr(align(128))]
struct Row(Mutex<Places>);

#[derive(Clone, Copy, Default)]
struct Places {
    /// Low 32 bits of each key.
    tags: [u32; ROW],
    /// Nanoseconds on the caller's clock; 0 for an unused slot.
    times: [u64; ROW],
}

impl Default for Table {
    fn default() -> Table {
        Table((0..DRAWERS).map(|_| OnceLock::new()).collect())
    }
}

impl Table {
    /// Returns the time stored for `key` without modifying it.
    pub(crate) fn get(&self, key: Key) -> Option<Nanos> {
        self.measure_and_replace(&key, Err::<((), Nanos), _>).err().flatten()
    }

    /// Returns the row and tag of `key`, which come from disjoint bits of the hash.
    #[expect(clippy::cast_possible_truncation, reason = "truncating a hash is intended")]
    fn row(&self, key: Key) -> (&Row, u32) {
        let (place, tag) = ((key.0 >> 32) as usize, key.0 as u32);
        let drawer = &self.0[place % DRAWERS];
        let rows = drawer.get_or_init(|| (0..DRAWER).map(|_| Row::default()).collect());
        (&rows[place / DRAWERS % DRAWER], tag)
    }
}

impl StateStore for Table {
    type Key = Key;

    fn measure_and_replace<T, F, E>(&self, key: &Key, measure: F) -> Result<T, E>
    where
        F: Fn(Option<Nanos>) -> Result<(T, Nanos), E>,
    {
        let (row, tag) = self.row(*key);
        // Poisoning is ignored: no code panics while holding the lock.
        let mut places = row.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (place, known) = places.find(tag);
        let (outcome, time) = measure(known.then(|| places.times[place].into()))?;
        places.tags[place] = tag;
        places.times[place] = time.into();
        Ok(outcome)
    }
}

impl Places {
    /// Returns the slot that holds `tag` and `true`, or the slot to evict and `false`.
    fn find(&self, tag: u32) -> (usize, bool) {
        if let Some(place) = self.tags.iter().position(|known| *known == tag) {
            return (place, true);
        }
        let earliest = (0..ROW).min_by_key(|&place| self.times[place]);
        (earliest.unwrap_or_default(), false)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// Stores `time` for `key` and returns the previous value.
    fn swap(table: &Table, key: Key, time: u64) -> Option<u64> {
        let known = table.measure_and_replace(&key, |known| Ok::<_, Infallible>((known, time.into())));
        known.map_or_else(|never| match never {}, |known| known.map(u64::from))
    }

    #[test]
    fn a_row_is_two_lines_of_cache() {
        assert_eq!(size_of::<Row>(), 128);
    }

    #[test]
    fn each_key_has_its_time() {
        let (table, keys) = (Table::default(), Keys::default());
        let keys: Vec<Key> = (0..100_000).map(|number: u32| keys.of(&number)).collect();
        for (time, key) in (1..).zip(&keys) {
            assert_eq!(swap(&table, *key, time), None);
        }
        for (time, key) in (1..).zip(&keys) {
            assert_eq!(table.get(*key).map(u64::from), Some(time));
            assert_eq!(swap(&table, *key, time), Some(time));
        }
    }

    #[test]
    fn a_full_row_forgets_the_earliest() {
        let table = Table::default();
        // These keys share a row and differ only in their tag.
        let key = |tag: u64| Key(7 << 32 | tag);
        for tag in 1..=10 {
            assert_eq!(swap(&table, key(tag), 100 + tag), None);
        }
        assert_eq!(swap(&table, key(1), 200), Some(101));
        assert_eq!(swap(&table, key(11), 150), None);
        assert_eq!(swap(&table, key(1), 200), Some(200));
        assert_eq!(swap(&table, key(3), 103), Some(103));
        assert_eq!(swap(&table, key(2), 102), None, "the earliest entry was evicted");
    }
}
