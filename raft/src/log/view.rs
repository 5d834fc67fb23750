//! A shard's log state according to the write-ahead log records written so far. Recovery rebuilds it and the
//! writer keeps it up to date.

use std::collections::VecDeque;

use super::checkpoint::Checkpoint;
use super::extent::Extent;
use super::record::Record;
use crate::types::{LogId, Vote};

/// The result of applying a shard's written records, including which segments hold its entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ShardView {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    pub(super) extent: Extent,
    /// Which segment files hold the entries, in index order. During replay, an entry from a freed segment has
    /// no span until its copy (`Record::Relocated`) is reached.
    pub(super) spans: VecDeque<SegmentSpan>,
}

/// A range of consecutive entries of one shard that are stored in the same segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentSpan {
    pub(super) segment: u64,
    pub(super) first: u64,
    pub(super) next: u64,
    /// Total size of the entries' records. It is an estimate once the span has been shrunk.
    pub(super) bytes: u64,
}

impl SegmentSpan {
    fn shrink_to(&mut self, first: u64, next: u64) {
        let (old_len, new_len) = (self.next - self.first, next - first);
        self.bytes = (u128::from(self.bytes) * u128::from(new_len) / u128::from(old_len.max(1)))
            .try_into()
            .expect("span only shrinks");
        (self.first, self.next) = (first, next);
    }
}

impl ShardView {
    pub(super) fn from_checkpoint(checkpoint: &Checkpoint) -> ShardView {
        ShardView {
            vote: checkpoint.vote().map(Into::into),
            committed: checkpoint.committed(),
            extent: checkpoint.extent(),
            spans: VecDeque::new(),
        }
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint::new(self.vote.map(Into::into), self.committed, &self.extent)
    }

    /// Applies `record`, which occupies `bytes` bytes in segment number `segment`.
    ///
    /// # Errors
    /// Fails if the record is inconsistent with the preceding ones.
    pub(super) fn apply(&mut self, record: &Record, segment: u64, bytes: u64) -> Result<(), String> {
        match record {
            Record::Vote(vote) => self.vote = Some(*vote),
            Record::Committed(committed) => self.committed = *committed,
            Record::Append(entry) => {
                self.extent.append(entry.log_id)?;
                self.extend_spans(entry.log_id.index, segment, bytes);
            }
            Record::Relocated(entry) => {
                if self.extent.log_id(entry.log_id.index) != Some(entry.log_id) {
                    return Err(format!("relocated entry {} is not in the log", entry.log_id));
                }
                self.relocate(entry.log_id.index, segment, bytes);
            }
            Record::TruncateAfter(last) => {
                self.extent.truncate_after(*last);
                self.trim_to_extent();
            }
            Record::Purge(last) => {
                self.extent.purge(*last);
                self.trim_to_extent();
            }
            Record::Reset => *self = ShardView { vote: self.vote, ..ShardView::default() },
            Record::Checkpoint(_) => return Err("unexpected checkpoint record".to_owned()),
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
            Some(last) if last.segment == segment && last.next == index => {
                last.next += 1;
                last.bytes += bytes;
            }
            _ => self.spans.push_back(SegmentSpan { segment, first: index, next: index + 1, bytes }),
        }
    }

    /// Records that the entry at `index` moved to `segment`. Entries are relocated in index order, so
    /// typically the preceding span grows and the entry's old span shrinks from the front.
    fn relocate(&mut self, index: u64, segment: u64, bytes: u64) {
        let mut pos = self.spans.partition_point(|span| span.next <= index);
        if let Some(span) = self.spans.get_mut(pos).filter(|span| span.first <= index) {
            let old = *span;
            if old.first < index {
                span.shrink_to(old.first, index);
                pos += 1;
                self.spans.insert(pos, old);
            }
            self.spans[pos].shrink_to(index + 1, old.next);
            if index + 1 == old.next {
                self.spans.remove(pos);
            }
        }
        match pos.checked_sub(1).and_then(|previous_pos| self.spans.get_mut(previous_pos)) {
            Some(previous) if previous.segment == segment && previous.next == index => {
                previous.next += 1;
                previous.bytes += bytes;
            }
            _ => self.spans.insert(pos, SegmentSpan { segment, first: index, next: index + 1, bytes }),
        }
    }

    fn trim_to_extent(&mut self) {
        let (first, next) = (self.extent.first, self.extent.next);
        self.spans.retain(|span| span.first < next && span.next > first);
        for pos in [0, self.spans.len().saturating_sub(1)] {
            if let Some(span) = self.spans.get_mut(pos) {
                span.shrink_to(span.first.max(first), span.next.min(next));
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

    fn spans(view: &ShardView) -> Vec<(u64, u64, u64, u64)> {
        view.spans.iter().map(|span| (span.segment, span.first, span.next, span.bytes)).collect()
    }

    #[test]
    fn relocation_moves_entries_between_spans() {
        let mut view = ShardView::default();
        for index in 0..6 {
            view.apply(&Record::Append(entry(index)), 1 + index / 3, 10).expect("entries are contiguous");
        }
        assert_eq!(spans(&view), [(1, 0, 3, 30), (2, 3, 6, 30)]);
        view.apply(&Record::Relocated(entry(0)), 5, 10).expect("entry is in the log");
        view.apply(&Record::Relocated(entry(1)), 5, 10).expect("entry is in the log");
        assert_eq!(spans(&view), [(5, 0, 2, 20), (1, 2, 3, 10), (2, 3, 6, 30)]);
        view.apply(&Record::Relocated(entry(2)), 6, 10).expect("entry is in the log");
        view.apply(&Record::Relocated(entry(4)), 6, 10).expect("entry is in the log");
        assert_eq!(spans(&view), [(5, 0, 2, 20), (6, 2, 3, 10), (2, 3, 4, 10), (6, 4, 5, 10), (2, 5, 6, 10)]);
        assert_eq!(view.oldest_segment(), Some(2));
    }

    #[test]
    fn purge_and_truncation_release_segments() {
        let mut view = ShardView::default();
        for index in 0..9 {
            view.apply(&Record::Append(entry(index)), 1 + index / 3, 10).expect("entries are contiguous");
        }
        view.apply(&Record::Purge(entry(3).log_id), 4, 10).expect("a purge always applies");
        view.apply(&Record::TruncateAfter(Some(entry(6).log_id)), 4, 10)
            .expect("a truncation always applies");
        assert_eq!(spans(&view), [(2, 4, 6, 20), (3, 6, 7, 10)]);
        view.apply(&Record::TruncateAfter(None), 4, 10).expect("a truncation always applies");
        assert_eq!((spans(&view), view.oldest_segment()), (vec![], None));
    }

    #[test]
    fn relocating_unknown_entry_fails() {
        let mut view = ShardView::default();
        view.apply(&Record::Append(entry(0)), 1, 10).expect("entries are contiguous");
        assert!(view.apply(&Record::Relocated(entry(1)), 2, 10).is_err());
    }
}
