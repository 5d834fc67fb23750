//! Builds and reads the journal files of a backup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use engine::{BuyerId, ErasedBuyers, Event, EventBlock, EventPayload, Shard, ShardId, codec};
use raft::disk::{Disk, ReadOnlyDisk};

use super::segment::{self, FILE_HEADER, Segment, SegmentReader, SegmentStatus};
use super::store::{FLOOR_SUFFIX, SEGMENT_SPAN_MAX};
use crate::storage::event_journal::EVENT_FEED_CONSUMER;

/// Smaller than a node's own segments, to bound a backup's memory.
const SEGMENT_BYTES_MAX: usize = 4 << 20;

/// The events of one sealed segment.
#[derive(Default)]
pub struct SegmentBuilder {
    blocks: Vec<Arc<EventBlock>>,
    bytes: usize,
}

impl SegmentBuilder {
    /// Returns whether `block` continues the segment and fits in it.
    pub fn accepts(&self, block: &EventBlock) -> bool {
        self.blocks.first().zip(self.blocks.last()).is_none_or(|(first, last)| {
            last.last_sequence() + 1 == block.first_sequence
                && self.bytes + block.bytes.len() <= SEGMENT_BYTES_MAX
                && block.newest_event_at.since(first.newest_event_at) < SEGMENT_SPAN_MAX
        })
    }

    pub fn push(&mut self, block: EventBlock) {
        self.bytes += block.bytes.len();
        self.blocks.push(Arc::new(block));
    }

    /// Returns the file's name and content, unless it has no events, and starts the next segment.
    pub fn take_file(&mut self, shard: ShardId) -> Option<(String, Vec<u8>)> {
        let blocks = std::mem::take(self).blocks;
        let mut content = FILE_HEADER.to_vec();
        segment::encode_frames(shard, &blocks, &mut content);
        let segment = Segment {
            first_sequence: blocks.first()?.first_sequence,
            last_sequence: blocks.last()?.last_sequence(),
            newest_event_at: blocks.iter().map(|block| block.newest_event_at).max()?,
            bytes: content.len() as u64,
            status: SegmentStatus::Sealed,
        };
        Some((segment.file_name(), content))
    }
}

/// Parses the name of a sealed segment.
pub fn first_and_last_sequence(name: &str) -> Option<(u64, u64)> {
    Segment::from_sealed_name(name).map(|segment| (segment.first_sequence, segment.last_sequence))
}

/// Returns the name of the empty file that marks the events up to `floor` as no longer retained.
pub fn floor_name(floor: u64) -> String {
    format!("{floor:020}{FLOOR_SUFFIX}")
}

pub(crate) fn read_events(shard: ShardId, path: &Path) -> io::Result<Vec<Event>> {
    if path.to_string_lossy().ends_with(FLOOR_SUFFIX) {
        return Ok(Vec::new());
    }
    let blocks = SegmentReader::new(shard, ReadOnlyDisk.open(path)?)?.intact_blocks(path)?;
    blocks.iter().flat_map(|block| block.events_after(0)).collect::<Result<_, _>>().map_err(io::Error::other)
}

/// Returns the event sequence number that every webhook and sink has acknowledged.
pub(crate) fn acknowledged_sequence(state: &Shard) -> u64 {
    let consumers = state.consumers().filter(|(name, _)| &***name != EVENT_FEED_CONSUMER);
    consumers.map(|(_, cursor)| cursor).fold(state.event_sequence(), u64::min)
}

pub(crate) fn redact_blocks(
    blocks: &[EventBlock],
    erasures: &ErasedBuyers,
) -> Result<Vec<EventBlock>, codec::Error> {
    let mut redacted = Vec::new();
    for event in blocks.iter().flat_map(|block| block.events_after(0)) {
        let mut event = event?;
        erasures.redact_event(&mut event);
        // Remove the buyer's id from the erasure event too. Only the PostgreSQL export needs that id, to
        // erase its own copy. After a backup is restored, the export copies the shard's redacted state
        // instead.
        if let EventPayload::Erasure(buyer) = &mut event.payload {
            *buyer = BuyerId::erased();
        }
        EventBlock::append(&mut redacted, &event);
    }
    Ok(redacted)
}
