//! Recent state hashes, kept so that replicas can be compared at a common log index.

use std::collections::VecDeque;

/// Number of most recent indexes whose hashes are all kept.
const NEWEST_KEPT: usize = 1_024;
/// Spacing of the older hashes, which allow comparison with a lagging replica.
const MARK_EVERY: u64 = 64;
const MARKS_KEPT: usize = 1_024;

/// State hashes by log index: all recent ones, plus checkpoints 65,536 entries back. At most 32 KiB.
#[derive(Clone, Debug, Default)]
pub struct Hashes {
    /// `(index, hash)` pairs, oldest first in both queues.
    newest: VecDeque<(u64, u64)>,
    marks: VecDeque<(u64, u64)>,
}

impl Hashes {
    /// Records the state hash after the entry at `index`. Indexes must increase.
    pub(super) fn remember(&mut self, index: u64, hash: u64) {
        push(&mut self.newest, NEWEST_KEPT, (index, hash));
        if index.is_multiple_of(MARK_EVERY) {
            push(&mut self.marks, MARKS_KEPT, (index, hash));
        }
    }

    pub(super) fn forget(&mut self) {
        self.newest.clear();
        self.marks.clear();
    }

    /// Returns the recent `(index, hash)` pairs, oldest first.
    pub fn newest(&self) -> impl Iterator<Item = (u64, u64)> {
        self.newest.iter().copied()
    }

    /// Returns the hash at `index`, if it is retained.
    pub fn at(&self, index: u64) -> Option<u64> {
        [&self.newest, &self.marks].into_iter().find_map(|kept| {
            let found = kept.binary_search_by_key(&index, |&(index, _)| index).ok()?;
            Some(kept[found].1)
        })
    }

    /// Returns up to 24 `(index, hash)` pairs to compare with another replica, spaced exponentially from
    /// newest to oldest.
    pub fn sample(&self) -> Vec<(u64, u64)> {
        [&self.newest, &self.marks].into_iter().flat_map(sparser).collect()
    }
}

fn push(kept: &mut VecDeque<(u64, u64)>, most: usize, hash: (u64, u64)) {
    if kept.len() == most {
        kept.pop_front();
    }
    kept.push_back(hash);
}

/// Yields the newest element and those 1, 3, 7, 15, … positions before it.
fn sparser(kept: &VecDeque<(u64, u64)>) -> impl Iterator<Item = (u64, u64)> {
    let back = std::iter::successors(Some(0_usize), |back| Some(2 * back + 1));
    back.map_while(|back| kept.len().checked_sub(1 + back)).map(|place| kept[place])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up_to(last: u64) -> Hashes {
        let mut hashes = Hashes::default();
        (1..=last).for_each(|index| hashes.remember(index, 7 * index));
        hashes
    }

    /// Returns whether `other` has any of the hashes that `local` samples.
    fn meet(asker: &Hashes, other: &Hashes) -> bool {
        asker.sample().into_iter().any(|(index, hash)| other.at(index) == Some(hash))
    }

    #[test]
    fn replicas_that_are_far_apart_have_an_index_in_common() {
        let furthest = 200_000;
        let ahead = up_to(furthest);
        for behind in [0, 1, 5, 63, 64, 1_000, 1_023, 1_025, 20_000, 60_000] {
            let behind = up_to(furthest - behind);
            assert!(meet(&behind, &ahead) && meet(&ahead, &behind));
        }
        assert!(!meet(&up_to(furthest - 70_000), &ahead), "beyond the retained range");
    }

    #[test]
    fn what_is_kept_and_what_is_asked_for_is_bounded() {
        let hashes = up_to(200_000);
        assert_eq!((hashes.newest.len(), hashes.marks.len()), (NEWEST_KEPT, MARKS_KEPT));
        assert!(hashes.sample().len() <= 24, "{:?}", hashes.sample());
        assert_eq!(
            (hashes.at(200_000), hashes.at(3), Hashes::default().at(1)),
            (Some(1_400_000), None, None)
        );
        assert!(Hashes::default().sample().is_empty());
    }
}
