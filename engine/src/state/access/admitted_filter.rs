//! A counting Bloom filter of the buyers whom a shard's queues have admitted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::containers::hashing::hash_random_bits;

const COUNTER_COUNT: usize = 1 << 18;

/// Hashes an id without a secret, for uses in which a client gains nothing from a collision. Nodes send each other
/// the result, so it must never change.
#[inline]
pub fn unkeyed_hash(id: &str) -> u64 {
    let (words, rest) = id.as_bytes().as_chunks();
    let last = rest.iter().fold(1, |word, &byte| word << 8 | u64::from(byte));
    let hash = words.iter().fold(0, |hash, &word| hash_random_bits(hash ^ u64::from_le_bytes(word)));
    hash_random_bits(hash_random_bits(hash ^ last))
}

/// Never lacks an admitted buyer. Its false positives can differ between replicas, so no result may depend on them.
///
/// Clones share the counters once there are any, so other threads can read the filter as a hint.
#[derive(Clone, Default)]
pub struct AdmittedFilter(Option<Arc<[AtomicU8]>>);

impl AdmittedFilter {
    /// `buyer_hash` is the [`unkeyed_hash`] of the buyer's id.
    #[inline]
    pub fn may_contain(&self, buyer_hash: u64) -> bool {
        let Some(counters) = &self.0 else { return false };
        positions(buyer_hash).into_iter().all(|position| counters[position].load(Ordering::Relaxed) > 0)
    }

    pub(super) fn count(&mut self, buyer: &str, change: i8) {
        let counters = self.0.get_or_insert_with(|| (0..COUNTER_COUNT).map(|_| AtomicU8::new(0)).collect());
        for position in positions(unkeyed_hash(buyer)) {
            let count = counters[position].load(Ordering::Relaxed);
            debug_assert!(change > 0 || count > 0, "a buyer was counted when the queue admitted them");
            // A full counter has lost count, so it stays full.
            if count < u8::MAX {
                counters[position].store(count.saturating_add_signed(change), Ordering::Relaxed);
            }
        }
    }
}

#[inline]
fn positions(hash: u64) -> [usize; 2] {
    let [a, b, c, d, e, f, g, h] = hash.to_le_bytes();
    [[a, b, c, d], [e, f, g, h]].map(|half| u32::from_le_bytes(half) as usize % COUNTER_COUNT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_is_the_same_in_every_release() {
        assert_eq!(unkeyed_hash("ann@example.org"), 0x20a_6311_6064_44d4);
    }

    #[test]
    fn contains_every_admitted_buyer_and_few_others() {
        let buyers = Vec::from_iter((0..20_000).map(|number| format!("buyer-{number}")));
        let (admitted, gone) = buyers.split_at(10_000);
        let mut filter = AdmittedFilter::default();
        for buyer in &buyers {
            filter.count(buyer, 1);
        }
        for buyer in gone {
            filter.count(buyer, -1);
        }

        assert!(admitted.iter().all(|buyer| filter.may_contain(unkeyed_hash(buyer))));
        assert!(gone.iter().filter(|buyer| filter.may_contain(unkeyed_hash(buyer))).count() < 100);
    }

    #[test]
    fn full_counter_keeps_its_buyer() {
        let mut filter = AdmittedFilter::default();
        for change in [1; 300].into_iter().chain([-1; 299]) {
            filter.count("ann", change);
        }
        assert!(filter.may_contain(unkeyed_hash("ann")));
    }
}
