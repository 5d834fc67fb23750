//! Segment cleaning for the write-ahead log, which all shards share. A few live entries (neither purged nor
//! truncated) of an idle shard can keep the oldest segment from being freed. Cleaning copies those entries
//! into the next frame (batch of records) that is written.

use std::sync::Arc;

use super::entry_loading;
use super::frame_builder::PendingEntryLocation;
use super::record::WalRecord;
use super::segment::Segment;
use super::shard_state::{EntrySource, SharedShardLogState};
use super::writer::Writer;
use super::written_metadata::{SegmentSpan, WrittenLogMetadata};
use crate::types::Entry;

/// Minimum number of segments at which cleaning is worthwhile.
const CLEANING_SEGMENTS_MIN: usize = 4;
/// Cleaning may grow a frame by half its size plus this many bytes. That limit bounds the added write
/// latency, but is high enough to free segments faster than they fill.
const COPY_BYTES_PER_FRAME: usize = 128 << 10;

impl Writer {
    /// Enables cleaning while less than half of the stored bytes are live. At that ratio, each copied byte
    /// reclaims at least one dead byte.
    pub(super) fn update_is_cleaning(&mut self) {
        let stored_bytes: u64 = self.segments.iter().map(|segment| u64::from(segment.size_bytes)).sum();
        let live_bytes: u64 =
            self.written_metadata_by_shard.values().map(WrittenLogMetadata::live_bytes).sum();
        self.is_cleaning_oldest_segment =
            self.segments.len() >= CLEANING_SEGMENTS_MIN && live_bytes < stored_bytes / 2;
    }

    /// Adds live entries from the oldest segment to the frame, if cleaning is enabled and they fit.
    pub(super) fn clean_oldest_segment(&mut self) {
        if !self.is_cleaning_oldest_segment && !self.is_scrubbing_oldest_segment() {
            return;
        }
        debug_assert!(self.segments.len() > 1, "entries are copied to a newer segment than their own");

        let oldest = Arc::clone(&self.segments[0]);
        let frame_len_max = self.frame_builder.len() + self.frame_builder.len() / 2 + COPY_BYTES_PER_FRAME;
        for (shard, span) in self.spans_in_segment(&oldest) {
            for index in span.first_index..span.next_index {
                if self.frame_builder.len() >= frame_len_max || !self.relocate_entry(&shard, index, &oldest) {
                    break;
                }
            }
        }

        // The originals are needed until the copies are synced, so the segment can be freed only after this
        // frame.
        self.frame_builder.may_free_segments = true;
    }

    fn spans_in_segment(&self, segment: &Segment) -> Vec<(Arc<SharedShardLogState>, SegmentSpan)> {
        let all_spans = self
            .written_metadata_by_shard
            .iter()
            .flat_map(|(shard, state)| state.spans.iter().map(move |span| (*shard, *span)));
        let in_segment = all_spans.filter(|(_, span)| span.segment == segment.number);
        in_segment.map(|(shard, span)| (self.shared.shard(shard), span)).collect()
    }

    /// Copies one entry into the frame. Returns `false` if it does not fit, is unreadable or is about to be
    /// removed.
    fn relocate_entry(
        &mut self,
        shard: &Arc<SharedShardLogState>,
        log_index: u64,
        segment: &Arc<Segment>,
    ) -> bool {
        // A removed entry needs no copy: the purge or truncation that releases its space is already queued.
        let Some(entry) = load_entry(shard, log_index, segment) else { return false };
        let Some(extent) = self.add_record(shard.id, &WalRecord::Relocated(entry)) else {
            return false;
        };
        self.frame_builder.pending_locations.push(PendingEntryLocation {
            shard_state: Arc::clone(shard),
            log_index,
            append_id: None,
            extent,
        });
        self.shared.counters.record_relocation();
        true
    }
}

fn load_entry(shard: &SharedShardLogState, index: u64, segment: &Segment) -> Option<Entry> {
    let source = shard.lock_state().find_in_segment(index, segment.number)?;
    match source {
        EntrySource::Cached(entry) => Some(entry),
        // A failed read marks the segment as damaged. It stays until the node has purged the entry.
        EntrySource::Stored(index, location) => entry_loading::read_entry(shard.id, index, &location).ok(),
    }
}
