//! Blocks of encoded events. A shard hands its events to the node in blocks, and the node stores the blocks
//! in event files on disk.

use std::ops::RangeInclusive;

use bincode::{Decode, Encode};

use super::command::Reserve;
use super::event::{Event, EventPayload};
use super::time::UnixMillis;
use crate::codec;

/// The size at which a block is full. The last event appended may take the block past this size.
const FULL_BLOCK_BYTES: usize = 60 << 10;

/// Takes the place of the format byte in a *repeat*: the event of a new hold that differs from the previous event only
/// in its id, buyer, metadata and reference. Just these follow. Rules 5 write repeats, but never first in a block.
const REPEAT: u8 = 0xff;

/// One or more consecutive events of a shard. Replicas may split their events into blocks differently.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventBlock {
    pub first_sequence: u64,
    pub event_count: u32,
    /// No event in the block is later than this.
    pub newest_event_at: UnixMillis,
    /// For each event, its length as a little-endian `u32`, then its [`codec::encode`] output or a repeat.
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
        block.push(codec::FORMAT_VERSION, event);
        block.newest_event_at = occurred_at;
    }

    /// Appends the event of `hold` as a repeat, unless it would start a block. Returns whether it did.
    #[inline]
    pub(crate) fn append_repeat(blocks: &mut [EventBlock], sequence: u64, hold: &Reserve) -> bool {
        let Some(block) = blocks.last_mut() else { return false };
        if block.last_sequence().saturating_add(1) != sequence || block.bytes.len() >= FULL_BLOCK_BYTES {
            return false;
        }

        block.push(REPEAT, &(hold.reservation, &hold.buyer, &hold.metadata, &hold.reference));
        true
    }

    fn push(&mut self, format: u8, value: &impl Encode) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&[0, 0, 0, 0, format]);
        codec::encode_into(value, &mut self.bytes);

        let len = u32::try_from(self.bytes.len() - start - 4).unwrap_or(u32::MAX);
        self.bytes[start..start + 4].copy_from_slice(&len.to_le_bytes());
        self.event_count += 1;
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
        let records = self.length_prefixed_events().scan((&[][..], 0), |(full, distance), record| {
            if is_repeat(record) {
                *distance += 1;
            } else {
                *full = &record[4..];
                *distance = 0;
            }
            Some((*full, *distance, record))
        });

        records.skip(usize::try_from(skipped).unwrap_or(usize::MAX)).map(|(full, distance, record)| {
            let event = codec::decode(full)?;
            if distance == 0 { Ok(event) } else { decode_repeat(event, distance, &record[5..]) }
        })
    }

    /// Copies the events in `range` to a new block, or returns `None` if there are none.
    pub fn slice(&self, range: &RangeInclusive<u64>) -> Option<EventBlock> {
        let first_sequence = self.first_sequence.max(*range.start());
        let numbered = (self.first_sequence..=self.last_sequence()).zip(self.length_prefixed_events());
        let records: Vec<&[u8]> =
            numbered.filter(|(sequence, _)| range.contains(sequence)).map(|(_, record)| record).collect();
        let event_count = u32::try_from(records.len()).ok().filter(|&count| count > 0)?;

        let mut slice = EventBlock { first_sequence, event_count: 0, bytes: Vec::new(), ..*self };
        if is_repeat(records[0])
            && let Some(Ok(event)) = self.events_after(first_sequence.saturating_sub(1)).next()
        {
            slice.push(codec::FORMAT_VERSION, &event);
        }
        slice.bytes.extend(records[slice.event_count as usize..].concat());
        Some(EventBlock { event_count, ..slice })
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

fn is_repeat(record: &[u8]) -> bool {
    record.get(4) == Some(&REPEAT)
}

/// Decodes the repeat that comes `distance` events after `event`.
fn decode_repeat(mut event: Event, distance: u64, bytes: &[u8]) -> Result<Event, codec::Error> {
    let EventPayload::Reservation(hold) = &mut event.payload else {
        return Err(codec::Error::Malformed {
            bytes: bytes.len(),
            reason: "a repeat follows no hold".into(),
        });
    };

    (hold.id, hold.buyer, hold.metadata, hold.reference) = codec::decode_without_format_byte(bytes)?;
    event.sequence = event.sequence.saturating_add(distance);
    Ok(event)
}
