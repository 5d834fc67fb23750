//! Blocks of encoded events. A shard hands its events to the node in blocks, and the node stores the blocks
//! in event files on disk.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};

use super::event::Event;
use super::time::UnixMillis;
use crate::codec;

/// The size at which a block is full. The last event appended may take the block past this size.
const FULL_BLOCK_BYTES: usize = 60 << 10;

/// One or more consecutive events of a shard. All replicas encode an event identically, but they may split
/// their events into blocks differently.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventBlock {
    pub first_sequence: u64,
    pub event_count: u32,
    /// No event in the block is later than this.
    pub newest_event_at: UnixMillis,
    /// For each event, its length as a little-endian `u32`, then its [`codec::encode`] output.
    pub bytes: Vec<u8>,
}

impl EventBlock {
    /// Appends `event` to the last of `blocks`, or to a new block if the last block is full or `event` does
    /// not directly follow its last event.
    pub fn append(blocks: &mut Vec<EventBlock>, event: &Event) {
        EventBlock::append_encoding(blocks, event.sequence, event.occurred_at, event);
    }

    /// Like [`EventBlock::append`], for a value that has the encoding of an event.
    pub(crate) fn append_encoding(
        blocks: &mut Vec<EventBlock>,
        sequence: u64,
        occurred_at: UnixMillis,
        event: &impl Encode,
    ) {
        let last = blocks.last().filter(|last| last.last_sequence().saturating_add(1) == sequence);
        if last.is_none_or(|last| last.bytes.len() >= FULL_BLOCK_BYTES) {
            // After a full block, more events are likely, so allocate the next block at its full size.
            let bytes = Vec::with_capacity(if last.is_some() { FULL_BLOCK_BYTES + 4096 } else { 1024 });
            blocks.push(EventBlock {
                first_sequence: sequence,
                event_count: 0,
                newest_event_at: UnixMillis(0),
                bytes,
            });
        }
        let Some(block) = blocks.last_mut() else { return };
        let start = block.bytes.len();
        block.bytes.extend_from_slice(&[0, 0, 0, 0, codec::FORMAT_VERSION]);
        codec::encode_into(event, &mut block.bytes);
        let len = u32::try_from(block.bytes.len() - start - 4).unwrap_or(u32::MAX);
        block.bytes[start..start + 4].copy_from_slice(&len.to_le_bytes());
        block.event_count += 1;
        block.newest_event_at = occurred_at;
    }

    pub fn last_sequence(&self) -> u64 {
        self.first_sequence.saturating_add(self.event_count.into()).saturating_sub(1)
    }

    /// Returns whether the sequence numbers are valid and `bytes` holds exactly `event_count` events. The
    /// events are not decoded.
    pub fn is_well_formed(&self) -> bool {
        let (count, len) = self
            .length_prefixed_events()
            .fold((0, 0), |(count, len), record| (count + 1, len + record.len()));
        let is_in_range = self.first_sequence > 0 && self.first_sequence.checked_add(count).is_some();
        is_in_range && count > 0 && count == u64::from(self.event_count) && len == self.bytes.len()
    }

    /// Decodes the events whose sequence number is above `cursor`.
    pub fn events_after(&self, cursor: u64) -> impl Iterator<Item = Result<Event, codec::Error>> {
        let skipped = cursor.saturating_add(1).saturating_sub(self.first_sequence);
        self.length_prefixed_events()
            .skip(usize::try_from(skipped).unwrap_or(usize::MAX))
            .map(|record| codec::decode(&record[4..]))
    }

    /// Copies the events in `range` to a new block, or returns `None` if there are none.
    pub fn slice(&self, range: &RangeInclusive<u64>) -> Option<EventBlock> {
        let first_sequence = self.first_sequence.max(*range.start());
        let numbered = (self.first_sequence..=self.last_sequence()).zip(self.length_prefixed_events());
        let records: Vec<&[u8]> =
            numbered.filter(|(sequence, _)| range.contains(sequence)).map(|(_, record)| record).collect();
        let event_count = u32::try_from(records.len()).ok().filter(|&count| count > 0)?;
        Some(EventBlock {
            first_sequence,
            event_count,
            newest_event_at: self.newest_event_at,
            bytes: records.concat(),
        })
    }

    /// Iterates over the events with their length prefixes. Stops at a truncated event.
    fn length_prefixed_events(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.bytes.as_slice();
        std::iter::from_fn(move || {
            let len = u32::from_le_bytes(*rest.first_chunk()?) as usize;
            let (record, tail) = rest.split_at_checked(len.checked_add(4)?)?;
            rest = tail;
            Some(record)
        })
    }
}
