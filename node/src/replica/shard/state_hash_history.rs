//! Recent state hashes, kept so that replicas can be compared at a common log index.

use std::collections::VecDeque;

/// Number of most recent indexes whose hashes are all kept.
const RECENT_HASHES_MAX: usize = 1_024;
/// Hashes at log indexes that are multiples of this interval are kept for longer, for comparison with a
/// lagging replica. A fixed interval makes every replica keep the same indexes.
const CHECKPOINT_INTERVAL: u64 = 64;
const CHECKPOINTS_MAX: usize = 1_024;

/// A replica's state hashes by log index. It keeps the last 1,024 hashes, plus every 64th of the last 65,536,
/// in at most 32 KiB.
#[derive(Clone, Debug, Default)]
pub struct StateHashHistory {
    /// `(index, hash)` pairs, oldest first in both queues.
    recent: VecDeque<(u64, u64)>,
    checkpoints: VecDeque<(u64, u64)>,
}

impl StateHashHistory {
    /// Records the state hash after the entry at `index`. Indexes must increase.
    pub(super) fn record(&mut self, index: u64, hash: u64) {
        push_bounded(&mut self.recent, RECENT_HASHES_MAX, (index, hash));
        if index.is_multiple_of(CHECKPOINT_INTERVAL) {
            push_bounded(&mut self.checkpoints, CHECKPOINTS_MAX, (index, hash));
        }
    }

    pub(super) fn clear(&mut self) {
        self.recent.clear();
        self.checkpoints.clear();
    }

    /// Returns the recent `(index, hash)` pairs, oldest first.
    pub fn recent(&self) -> impl Iterator<Item = (u64, u64)> {
        self.recent.iter().copied()
    }

    /// Returns the hash at `index`, if it is retained.
    pub fn get(&self, index: u64) -> Option<u64> {
        [&self.recent, &self.checkpoints].into_iter().find_map(|queue| {
            let position = queue.binary_search_by_key(&index, |&(index, _)| index).ok()?;
            Some(queue[position].1)
        })
    }

    /// Returns up to 24 `(index, hash)` pairs to compare with another replica, spaced exponentially from
    /// newest to oldest.
    pub fn sample(&self) -> Vec<(u64, u64)> {
        [&self.recent, &self.checkpoints].into_iter().flat_map(sample_exponentially).collect()
    }
}

fn push_bounded(queue: &mut VecDeque<(u64, u64)>, capacity: usize, entry: (u64, u64)) {
    if queue.len() == capacity {
        queue.pop_front();
    }
    queue.push_back(entry);
}

/// Yields the newest element and those 1, 3, 7, 15, … positions before it.
fn sample_exponentially(queue: &VecDeque<(u64, u64)>) -> impl Iterator<Item = (u64, u64)> {
    let distances = std::iter::successors(Some(0_usize), |back| Some(2 * back + 1));
    distances.map_while(|back| queue.len().checked_sub(1 + back)).map(|position| queue[position])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history_up_to(last: u64) -> StateHashHistory {
        let mut hashes = StateHashHistory::default();
        (1..=last).for_each(|index| hashes.record(index, 7 * index));
        hashes
    }

    /// Returns whether `other` has any of the hashes that `local` samples.
    fn has_sampled_hash_in_common(local: &StateHashHistory, other: &StateHashHistory) -> bool {
        local.sample().into_iter().any(|(index, hash)| other.get(index) == Some(hash))
    }

    #[test]
    fn sample_overlaps_history_of_lagging_replica() {
        let newest_index = 200_000;
        let ahead = history_up_to(newest_index);
        for lag in [0, 1, 5, 63, 64, 1_000, 1_023, 1_025, 20_000, 60_000] {
            let behind = history_up_to(newest_index - lag);
            assert!(
                has_sampled_hash_in_common(&behind, &ahead) && has_sampled_hash_in_common(&ahead, &behind)
            );
        }
        assert!(
            !has_sampled_hash_in_common(&history_up_to(newest_index - 70_000), &ahead),
            "beyond the retained range"
        );
    }

    #[test]
    fn history_and_sample_are_bounded() {
        let hashes = history_up_to(200_000);
        assert_eq!((hashes.recent.len(), hashes.checkpoints.len()), (RECENT_HASHES_MAX, CHECKPOINTS_MAX));
        assert!(hashes.sample().len() <= 24, "{:?}", hashes.sample());
        assert_eq!(
            (hashes.get(200_000), hashes.get(3), StateHashHistory::default().get(1)),
            (Some(1_400_000), None, None)
        );
        assert!(StateHashHistory::default().sample().is_empty());
    }
}
