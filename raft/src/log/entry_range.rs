//! Tracks which indexes a shard's Raft log contains and which leader created each entry. It does not track
//! where the entries are stored.

use std::collections::VecDeque;

use crate::types::{LeaderId, LogId};

/// The contiguous entries `first_index..next_index` of a shard's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EntryRange {
    pub(super) last_purged: Option<LogId>,
    pub(super) first_index: u64,
    pub(super) next_index: u64,
    /// The start index and leader of each run of entries from one leader, in ascending order. The first run
    /// may start before `first_index`.
    pub(super) leader_runs: VecDeque<(u64, LeaderId)>,
}

/// An entry whose index does not follow that of the entry before it.
#[derive(Debug, thiserror::Error)]
#[error("entry {index} is out of sequence: expected index {expected}")]
pub(super) struct OutOfSequence {
    index: u64,
    expected: u64,
}

impl EntryRange {
    pub(super) fn is_empty(&self) -> bool {
        self.first_index == self.next_index
    }

    pub(super) fn contains(&self, index: u64) -> bool {
        (self.first_index..self.next_index).contains(&index)
    }

    /// Checks that entries with these ids can be appended in order. An empty log that was never purged can
    /// start at any index.
    ///
    /// # Errors
    /// Describes the first entry that is out of sequence.
    pub(super) fn check_contiguous(&self, ids: impl IntoIterator<Item = LogId>) -> Result<(), OutOfSequence> {
        let can_start_anywhere = self.is_empty() && self.last_purged.is_none();
        let mut expected = (!can_start_anywhere).then_some(self.next_index);
        for id in ids {
            if let Some(expected) = expected.filter(|&expected| expected != id.index) {
                return Err(OutOfSequence { index: id.index, expected });
            }
            expected = Some(id.index + 1);
        }
        Ok(())
    }

    pub(super) fn append(&mut self, id: LogId) -> Result<(), OutOfSequence> {
        self.check_contiguous([id])?;
        if self.is_empty() {
            self.first_index = id.index;
            self.leader_runs.clear();
        }

        self.next_index = id.index + 1;
        if self.leader_runs.back().is_none_or(|(_, leader)| *leader != id.leader_id) {
            self.leader_runs.push_back((id.index, id.leader_id));
        }
        Ok(())
    }

    /// Removes the entries after `last`, or all entries if it is `None`.
    pub(super) fn truncate_after(&mut self, last: Option<LogId>) {
        let next = last.map_or(self.first_index, |last| last.index + 1);
        // A truncation neither extends the log nor reaches into its purged part.
        self.next_index = self.next_index.min(next.max(self.first_index));

        while self.leader_runs.back().is_some_and(|(start, _)| *start >= self.next_index) {
            self.leader_runs.pop_back();
        }
        if self.is_empty() {
            self.leader_runs.clear();
        }
    }

    /// Removes the entries up to and including `last`, and records it as the last purged id.
    pub(super) fn purge(&mut self, last: LogId) {
        if self.last_purged.is_some_and(|purged| purged.index >= last.index) {
            return;
        }

        self.last_purged = Some(last);
        self.first_index = self.first_index.max(last.index + 1);
        self.next_index = self.next_index.max(self.first_index);

        // The run that contains the new first entry stays, even if it starts earlier, because it names the
        // leader of that entry.
        while self.leader_runs.get(1).is_some_and(|(start, _)| *start <= self.first_index) {
            self.leader_runs.pop_front();
        }
        if self.is_empty() {
            self.leader_runs.clear();
        }
    }

    /// Returns the id of the entry at `index`, if the log contains it.
    pub(super) fn log_id(&self, index: u64) -> Option<LogId> {
        if !self.contains(index) {
            return None;
        }
        let run = self.leader_runs.partition_point(|(start, _)| *start <= index).checked_sub(1)?;
        Some(LogId { leader_id: self.leader_runs[run].1, index })
    }

    /// Returns the id of the last entry, or the last purged id if the log is empty.
    pub(super) fn last_log_id(&self) -> Option<LogId> {
        self.next_index.checked_sub(1).and_then(|index| self.log_id(index)).or(self.last_purged)
    }

    /// Returns the id of each leader's last entry among the entries `from..=to`.
    pub(super) fn last_log_id_per_leader(&self, from: u64, to: u64) -> Vec<LogId> {
        let run_ends = self.leader_runs.iter().skip(1).map(|(start, _)| start - 1);
        let mut ids: Vec<LogId> = run_ends
            .filter(|end| (from..to).contains(end))
            .chain([to])
            .filter_map(|index| self.log_id(index))
            .collect();
        ids.dedup();
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId { leader_id: LeaderId { term, node_id: 1 }, index }
    }

    fn range_with_entries(ids: &[(u64, u64)]) -> EntryRange {
        let mut range = EntryRange::default();
        for &(term, index) in ids {
            range.append(log_id(term, index)).expect("entries are contiguous");
        }
        range
    }

    #[test]
    fn remaining_entries_keep_their_leader_after_truncation_and_purge() {
        let mut range = range_with_entries(&[(1, 0), (1, 1), (2, 2), (2, 3), (4, 4)]);
        assert_eq!(range.last_log_id_per_leader(0, 4), [log_id(1, 1), log_id(2, 3), log_id(4, 4)]);
        range.truncate_after(Some(log_id(2, 2)));
        assert_eq!(range.last_log_id(), Some(log_id(2, 2)));
        range.append(log_id(5, 3)).expect("entry is contiguous");
        range.purge(log_id(1, 1));
        assert_eq!(
            (range.log_id(1), range.log_id(2), range.log_id(3)),
            (None, Some(log_id(2, 2)), Some(log_id(5, 3)))
        );
        assert_eq!(range.leader_runs.len(), 2);
    }

    #[test]
    fn index_gap_is_rejected_except_in_new_log() {
        let mut range = range_with_entries(&[(1, 7)]);
        assert!(range.append(log_id(1, 9)).is_err());
        range.purge(log_id(1, 20));
        assert_eq!((range.is_empty(), range.last_log_id()), (true, Some(log_id(1, 20))));
        assert!(range.append(log_id(1, 22)).is_err());
        assert!(range.append(log_id(1, 21)).is_ok());
    }

    #[test]
    fn truncating_below_purged_index_empties_log() {
        let mut range = range_with_entries(&[(1, 0), (1, 1), (1, 2)]);
        range.purge(log_id(1, 1));
        range.truncate_after(None);
        assert_eq!((range.first_index, range.next_index, range.last_log_id()), (2, 2, Some(log_id(1, 1))));
        assert!(range.leader_runs.is_empty());
    }
}
