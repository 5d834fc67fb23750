//! Tracks the consumers of a shard's events, and hands new events to the node, which stores them in its
//! journal.

use super::Shard;
use crate::types::{ConsumerName, EventBlock, Feature};

impl Shard {
    /// Returns the consumer's cursor: the sequence number of the last event that it acknowledged.
    pub fn consumer_cursor(&self, consumer: &ConsumerName) -> Option<u64> {
        self.outbox.consumer_cursors().get(consumer).copied()
    }

    /// Iterates over the consumers and their cursors, in name order.
    pub fn consumers(&self) -> impl Iterator<Item = (&ConsumerName, u64)> {
        self.outbox.consumer_cursors().iter().map(|(consumer, &sequence)| (consumer, sequence))
    }

    /// Returns how many times an operator has moved the consumer's cursor. Each acknowledgement carries this
    /// count, and is ignored if its count differs. A late acknowledgement thus cannot undo the operator's
    /// change.
    pub fn replay_count(&self, consumer: &ConsumerName) -> u32 {
        self.outbox.journal_state().replay_counts.get(consumer).copied().unwrap_or(0)
    }

    /// Returns the sequence number at which the journal starts: every later event was handed to the journal.
    /// If the shard has no consumer, returns the sequence number of the newest event.
    pub fn journal_start_cursor(&self) -> u64 {
        if self.has(Feature::Journal) && self.outbox.has_consumers() {
            return self.outbox.journal_state().start_sequence;
        }
        self.outbox.oldest_sequence().map_or(self.event_sequence, |first| first.saturating_sub(1))
    }

    /// Returns the events emitted since the last call, except those emitted while the shard had no consumer.
    /// Snapshots omit these events, so the caller must store them before it compacts the Raft log.
    ///
    /// Under state machine version 1, snapshots do contain events. After such a snapshot is loaded, the first
    /// call returns its events.
    pub fn take_event_blocks(&mut self) -> Vec<EventBlock> {
        std::mem::take(&mut self.event_blocks)
    }

    /// Tells the shard that the journal does not need the events up to `sequence`, for example because it
    /// stored them before a restart. The shard then need not build those events again when it replays the
    /// Raft log, so [`Shard::take_event_blocks`] may omit them.
    pub fn set_journaled_through(&mut self, sequence: u64) {
        self.journaled_through = sequence;
    }

    /// Adds a consumer or moves its cursor.
    pub(crate) fn set_consumer_cursor(&mut self, consumer: &ConsumerName, sequence: u64) {
        self.outbox.set_cursor(consumer, sequence, &mut self.digest);
    }
}
