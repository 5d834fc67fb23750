//! Tracks which events a shard's journal holds, in segment files or in its write queue, and which it lacks.
//! This module does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::EventBlock;

use super::segment::{self, Segment};
use super::sequence_ranges::{RangeSet, SequenceRange};
use super::{EVENT_FEED_CONSUMER, JournalReadError, JournalStats};

/// Positions in the shard's sequence of events, read from the replica's applied state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EventWatermarks {
    /// Sequence number of the newest applied event.
    pub(crate) last_applied: u64,
    /// The shard has passed every event after this sequence number to the journal.
    pub(crate) journal_start_cursor: u64,
    /// Sequence number of the newest event that every consumer, such as a webhook, has acknowledged.
    pub(crate) acknowledged_through: u64,
}

impl EventWatermarks {
    pub(super) fn from_shard(engine: &engine::Shard) -> EventWatermarks {
        let last_applied = engine.event_sequence();
        let cursors = engine.consumers().filter(|(name, _)| &***name != EVENT_FEED_CONSUMER);
        let acknowledged_through = cursors.map(|(_, cursor)| cursor).fold(last_applied, u64::min);
        EventWatermarks {
            last_applied,
            journal_start_cursor: engine.journal_start_cursor(),
            acknowledged_through,
        }
    }
}

/// Where an event is stored.
pub(super) enum EventLocation {
    Queue(Arc<EventBlock>),
    Disk(Segment),
}

/// The index of one journal. Each event is in at most one segment file or queued block.
#[derive(Default)]
pub(crate) struct JournalIndex {
    pub(crate) watermarks: EventWatermarks,
    /// Sequence number up to which the retention policy has dropped the events.
    pub(crate) retention_floor: u64,
    /// Missing events that no other replica could supply when this node last asked for them.
    pub(crate) lost_events: RangeSet,
    pub(super) damaged_segment_count: u64,
    pub(crate) is_write_failing: bool,
    /// The audit's digests of stored events, by their first and last sequence number.
    pub(super) digests: BTreeMap<(u64, u64), u32>,
    /// Counts the removals after which other events may take the same places.
    pub(super) removal_count: u64,
    /// Segments by their first sequence number.
    segments: BTreeMap<u64, Segment>,
    /// Blocks of events that are not synced to disk yet, by their first sequence number.
    queue: BTreeMap<u64, Arc<EventBlock>>,
    /// Memory that `queue` uses.
    queued_bytes: usize,
    /// The events in `segments` and `queue`.
    stored_events: RangeSet,
}

impl JournalIndex {
    pub(crate) fn segments(&self) -> impl DoubleEndedIterator<Item = &Segment> {
        self.segments.values()
    }

    pub(super) fn queued_blocks(&self) -> Vec<Arc<EventBlock>> {
        self.queue.values().cloned().collect()
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Returns the lowest sequence number in `within` that the journal holds.
    pub(crate) fn first_stored(&self, within: &SequenceRange) -> Option<u64> {
        self.stored_events.first_overlap(within).map(|held| *held.start())
    }

    /// Returns the sequence number up to which every event after `cursor` is either stored or was dropped by
    /// the retention policy.
    pub(super) fn stored_through(&self, cursor: u64) -> u64 {
        let next = cursor.max(self.retention_floor).saturating_add(1);
        self.stored_events.gaps(next..=u64::MAX).next().map_or(u64::MAX, |gap| gap.start() - 1)
    }

    pub(super) fn locate(&self, sequence: u64) -> Option<EventLocation> {
        let queued = self.queue.range(..=sequence).next_back().map(|(_, block)| block);
        if let Some(block) = queued.filter(|block| block.last_sequence() >= sequence) {
            return Some(EventLocation::Queue(Arc::clone(block)));
        }
        self.segment_containing(sequence).map(EventLocation::Disk)
    }

    pub(super) fn segment_containing(&self, sequence: u64) -> Option<Segment> {
        let (_, segment) = self.segments.range(..=sequence).next_back()?;
        (segment.last_sequence >= sequence).then_some(*segment)
    }

    /// Queues the events of `block` that are neither already stored nor dropped.
    pub(crate) fn enqueue(&mut self, block: EventBlock) {
        let first = block.first_sequence;
        let last = block.last_sequence();
        if first > self.retention_floor && self.first_stored(&(first..=last)).is_none() {
            return self.push(block);
        }
        let new_ranges: Vec<SequenceRange> =
            self.stored_events.gaps(first.max(self.retention_floor + 1)..=last).collect();
        for part in new_ranges.iter().filter_map(|range| block.slice(range)) {
            self.push(part);
        }
    }

    fn push(&mut self, block: EventBlock) {
        let sequences = block.first_sequence..=block.last_sequence();
        self.lost_events.remove(&sequences);
        self.stored_events.insert(sequences);
        self.queued_bytes += block.bytes.capacity();
        self.queue.insert(block.first_sequence, Arc::new(block));
    }

    /// Adds or updates a segment, and removes its events from the queue.
    pub(super) fn put_segment(&mut self, segment: Segment) {
        self.dequeue(segment.sequence_range());
        self.stored_events.insert(segment.sequence_range());
        self.segments.insert(segment.first_sequence, segment);
    }

    fn dequeue(&mut self, sequences: SequenceRange) {
        let removed = self.queue.extract_if(sequences, |_, _| true);
        self.queued_bytes -= removed.map(|(_, block)| block.bytes.capacity()).sum::<usize>();
    }

    pub(super) fn remove_segment(&mut self, segment: &Segment) {
        self.segments.remove(&segment.first_sequence);
        self.stored_events.remove(&segment.sequence_range());
        self.digests.clear();
        self.removal_count += 1;
    }

    /// Removes the queued events after `sequence`.
    pub(super) fn dequeue_after(&mut self, sequence: u64) {
        let mut blocks = self.queued_blocks();
        blocks.retain(|block| block.last_sequence() > sequence);
        for block in blocks {
            let sequences = block.first_sequence..=block.last_sequence();
            self.stored_events.remove(&sequences);
            self.dequeue(sequences);
            if let Some(kept) = segment::cut_after(Arc::unwrap_or_clone(block), sequence) {
                self.push(kept);
            }
        }
        self.digests.clear();
        self.removal_count += 1;
    }

    /// Iterates over the ranges of applied events that the journal holds.
    pub(crate) fn retained(&self) -> impl Iterator<Item = SequenceRange> {
        self.stored_events.overlaps(1..=self.watermarks.last_applied)
    }

    /// Drops the segments that end at or before `sequence`, and all events older than those segments. Returns
    /// the dropped segments.
    pub(super) fn drop_through(&mut self, sequence: u64) -> Vec<Segment> {
        let dropped = self.segments.extract_if(..=sequence, |_, segment| segment.last_sequence <= sequence);
        let dropped: Vec<Segment> = dropped.map(|(_, segment)| segment).collect();
        if let Some(newest) = dropped.last() {
            self.retention_floor = self.retention_floor.max(newest.last_sequence);
            self.dequeue(0..=self.retention_floor);
            self.stored_events.remove(&(0..=self.retention_floor));
            self.lost_events.remove(&(0..=self.retention_floor));
            self.digests.retain(|&(first, _), _| first > self.retention_floor);
        }
        dropped
    }

    /// Returns the sequence number after which the journal should hold every applied event.
    fn required_events_cursor(&self) -> u64 {
        self.retention_floor.max(self.watermarks.journal_start_cursor)
    }

    /// Iterates over the ranges of events after `cursor` that the journal should hold but lacks, including
    /// `lost_events`.
    pub(crate) fn gaps(&self, cursor: u64) -> impl Iterator<Item = SequenceRange> {
        self.stored_events
            .gaps(self.required_events_cursor().max(cursor).saturating_add(1)..=self.watermarks.last_applied)
    }

    /// Iterates over the gaps that another replica may still fill.
    pub(crate) fn pending_gaps(&self) -> impl Iterator<Item = SequenceRange> {
        self.gaps(0).flat_map(|gap| self.lost_events.gaps(gap))
    }

    /// Returns the error for a read of the applied event `sequence`, which the journal does not hold.
    pub(super) fn missing_event_error(&self, sequence: u64) -> JournalReadError {
        let remaining_sequences = sequence..=self.watermarks.last_applied;
        let first_pending_sequence =
            self.pending_gaps().find(|gap| *gap.end() >= sequence).map(|gap| *gap.start());
        match first_pending_sequence.into_iter().chain(self.first_stored(&remaining_sequences)).min() {
            Some(next) if next <= sequence => JournalReadError::Unavailable,
            Some(next) => JournalReadError::Missed { resume_after: next - 1 },
            None => JournalReadError::Missed { resume_after: self.watermarks.last_applied },
        }
    }

    /// Returns the first cursor at or after `cursor` from which a read does not fail with
    /// [`JournalReadError::Missed`]. This skips the events that were dropped or lost.
    pub(crate) fn skip_missed(&self, cursor: u64) -> u64 {
        match self.missing_event_error(cursor.saturating_add(1)) {
            JournalReadError::Missed { resume_after } => resume_after,
            JournalReadError::Unavailable => cursor,
        }
    }

    pub(crate) fn stats(&self) -> JournalStats {
        // Events have similar sizes, so estimate a segment's unacknowledged bytes from its share of
        // unacknowledged events.
        let unacknowledged_bytes = |segment: &Segment| {
            let count = segment.last_sequence - segment.first_sequence + 1;
            let unacknowledged =
                segment.last_sequence.saturating_sub(self.watermarks.acknowledged_through).min(count);
            segment.bytes.saturating_mul(unacknowledged) / count
        };
        JournalStats {
            bytes: self.segments().map(|segment| segment.bytes).sum(),
            unacknowledged_bytes: self.segments().map(unacknowledged_bytes).sum(),
            missing_events: self.pending_gaps().map(|gap| gap.end() - gap.start() + 1).sum(),
            damaged_segments: self.damaged_segment_count,
            is_write_failing: self.is_write_failing,
        }
    }
}
