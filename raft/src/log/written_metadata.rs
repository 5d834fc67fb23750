//! A shard's log state according to the write-ahead log records written so far. Recovery rebuilds this state,
//! and the log writer keeps it up to date.

use std::collections::VecDeque;

use primitives::ShardId;

use super::checkpoint::Checkpoint;
use super::entry_range::{EntryRange, OutOfSequence};
use super::record::WalRecord;
use crate::types::{LogId, Vote};

/// The result of applying a shard's written records, including which segments hold its entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct WrittenLogMetadata {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    pub(super) entry_range: EntryRange,
    /// Which segment files hold the entries, in index order. Before an old segment is freed, its entries are
    /// copied to a newer one. Recovery therefore finds no span for such an entry until it reads the copy
    /// (`WalRecord::Relocated`).
    pub(super) spans: VecDeque<SegmentSpan>,
}

/// A range of consecutive entries of one shard that are stored in the same segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentSpan {
    pub(super) segment: u64,
    pub(super) first_index: u64,
    pub(super) next_index: u64,
    /// Total size of the entries' records. It is an estimate once the span has been shrunk.
    pub(super) bytes: u64,
}

/// Why a record, though intact, cannot follow the records before it.
#[derive(Debug, thiserror::Error)]
pub(super) enum InconsistentRecord {
    #[error(transparent)]
    OutOfSequence(#[from] OutOfSequence),
    #[error("relocated entry {log_id} is not in the log")]
    UnknownRelocatedEntry { log_id: LogId },
    #[error("unexpected checkpoint record")]
    UnexpectedCheckpoint,
    #[error("checkpoint for shard {shard} does not match the preceding records")]
    CheckpointMismatch { shard: ShardId },
}

impl SegmentSpan {
    fn shrink_to(&mut self, first_index: u64, next_index: u64) {
        let old_len = self.next_index - self.first_index;
        let new_len = next_index - first_index;
        self.bytes = (u128::from(self.bytes) * u128::from(new_len) / u128::from(old_len.max(1)))
            .try_into()
            .expect("span only shrinks");
        self.first_index = first_index;
        self.next_index = next_index;
    }
}

impl WrittenLogMetadata {
    pub(super) fn from_checkpoint(checkpoint: &Checkpoint) -> WrittenLogMetadata {
        WrittenLogMetadata {
            vote: checkpoint.vote().map(Into::into),
            committed: checkpoint.committed(),
            entry_range: checkpoint.entry_range(),
            spans: VecDeque::new(),
        }
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint::new(self.vote.map(Into::into), self.committed, &self.entry_range)
    }

    /// Applies `record`, which occupies `bytes` bytes in segment number `segment`.
    ///
    /// # Errors
    /// Fails if the record is inconsistent with the preceding ones.
    pub(super) fn apply(
        &mut self,
        record: &WalRecord,
        segment: u64,
        bytes: u64,
    ) -> Result<(), InconsistentRecord> {
        match record {
            WalRecord::Vote(vote) => self.vote = Some(*vote),
            WalRecord::Committed(committed) => self.committed = *committed,
            WalRecord::Append(entry) => {
                self.entry_range.append(entry.log_id)?;
                self.extend_spans(entry.log_id.index, segment, bytes);
            }
            WalRecord::Relocated(entry) => {
                if self.entry_range.log_id(entry.log_id.index) != Some(entry.log_id) {
                    return Err(InconsistentRecord::UnknownRelocatedEntry { log_id: entry.log_id });
                }
                self.relocate(entry.log_id.index, segment, bytes);
            }
            WalRecord::TruncateAfter(last) => {
                self.entry_range.truncate_after(*last);
                self.trim_to_entry_range();
            }
            WalRecord::Purge(last) => {
                self.entry_range.purge(*last);
                self.trim_to_entry_range();
            }
            WalRecord::Reset => {
                *self = WrittenLogMetadata { vote: self.vote, ..WrittenLogMetadata::default() }
            }
            WalRecord::Checkpoint(_) => return Err(InconsistentRecord::UnexpectedCheckpoint),
        }
        Ok(())
    }

    /// Returns the oldest segment that holds an entry of this shard.
    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.spans.iter().map(|span| span.segment).min()
    }

    /// Returns the total size of the entries that have not been purged or truncated.
    pub(super) fn live_bytes(&self) -> u64 {
        self.spans.iter().map(|span| span.bytes).sum()
    }

    /// Records that the newly appended entry at `index` is in `segment`.
    fn extend_spans(&mut self, index: u64, segment: u64, bytes: u64) {
        match self.spans.back_mut() {
            Some(last) if last.segment == segment && last.next_index == index => {
                last.next_index += 1;
                last.bytes += bytes;
            }
            _ => self.spans.push_back(SegmentSpan {
                segment,
                first_index: index,
                next_index: index + 1,
                bytes,
            }),
        }
    }

    /// Records that the entry at `index` moved to `segment`. Entries are relocated in index order, so
    /// typically the preceding span grows and the entry's old span shrinks from the front.
    fn relocate(&mut self, index: u64, segment: u64, bytes: u64) {
        // Cut the entry out of its old span. During recovery it has none, if its old segment was already
        // freed.
        let mut pos = self.spans.partition_point(|span| span.next_index <= index);
        if let Some(span) = self.spans.get_mut(pos).filter(|span| span.first_index <= index) {
            let old_span = *span;
            if old_span.first_index < index {
                span.shrink_to(old_span.first_index, index);
                pos += 1;
                self.spans.insert(pos, old_span);
            }
            self.spans[pos].shrink_to(index + 1, old_span.next_index);
            if index + 1 == old_span.next_index {
                self.spans.remove(pos);
            }
        }

        // Extend the preceding span if possible, so that a run of copies needs one span and not one each.
        match pos.checked_sub(1).and_then(|previous_pos| self.spans.get_mut(previous_pos)) {
            Some(previous) if previous.segment == segment && previous.next_index == index => {
                previous.next_index += 1;
                previous.bytes += bytes;
            }
            _ => self
                .spans
                .insert(pos, SegmentSpan { segment, first_index: index, next_index: index + 1, bytes }),
        }
    }

    fn trim_to_entry_range(&mut self) {
        let first = self.entry_range.first_index;
        let next = self.entry_range.next_index;
        self.spans.retain(|span| span.first_index < next && span.next_index > first);

        // The spans are in index order, so only the outer two can still reach beyond the range.
        for pos in [0, self.spans.len().saturating_sub(1)] {
            if let Some(span) = self.spans.get_mut(pos) {
                span.shrink_to(span.first_index.max(first), span.next_index.min(next));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::types::{Entry, LeaderId};

    fn entry(index: u64) -> Entry {
        let log_id = LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index };
        Entry { log_id, payload: EntryPayload::Blank }
    }

    fn spans(state: &WrittenLogMetadata) -> Vec<(u64, u64, u64, u64)> {
        state.spans.iter().map(|span| (span.segment, span.first_index, span.next_index, span.bytes)).collect()
    }

    #[test]
    fn relocation_moves_entries_between_spans() {
        let mut state = WrittenLogMetadata::default();
        for index in 0..6 {
            state.apply(&WalRecord::Append(entry(index)), 1 + index / 3, 10).expect("entries are contiguous");
        }
        assert_eq!(spans(&state), [(1, 0, 3, 30), (2, 3, 6, 30)]);
        state.apply(&WalRecord::Relocated(entry(0)), 5, 10).expect("entry is in the log");
        state.apply(&WalRecord::Relocated(entry(1)), 5, 10).expect("entry is in the log");
        assert_eq!(spans(&state), [(5, 0, 2, 20), (1, 2, 3, 10), (2, 3, 6, 30)]);
        state.apply(&WalRecord::Relocated(entry(2)), 6, 10).expect("entry is in the log");
        state.apply(&WalRecord::Relocated(entry(4)), 6, 10).expect("entry is in the log");
        assert_eq!(
            spans(&state),
            [(5, 0, 2, 20), (6, 2, 3, 10), (2, 3, 4, 10), (6, 4, 5, 10), (2, 5, 6, 10)]
        );
        assert_eq!(state.oldest_segment(), Some(2));
    }

    #[test]
    fn purge_and_truncation_release_segments() {
        let mut state = WrittenLogMetadata::default();
        for index in 0..9 {
            state.apply(&WalRecord::Append(entry(index)), 1 + index / 3, 10).expect("entries are contiguous");
        }
        state.apply(&WalRecord::Purge(entry(3).log_id), 4, 10).expect("a purge always applies");
        state
            .apply(&WalRecord::TruncateAfter(Some(entry(6).log_id)), 4, 10)
            .expect("a truncation always applies");
        assert_eq!(spans(&state), [(2, 4, 6, 20), (3, 6, 7, 10)]);
        state.apply(&WalRecord::TruncateAfter(None), 4, 10).expect("a truncation always applies");
        assert_eq!((spans(&state), state.oldest_segment()), (vec![], None));
    }

    #[test]
    fn relocating_unknown_entry_fails() {
        let mut state = WrittenLogMetadata::default();
        state.apply(&WalRecord::Append(entry(0)), 1, 10).expect("entries are contiguous");
        assert!(state.apply(&WalRecord::Relocated(entry(1)), 2, 10).is_err());
    }
}
