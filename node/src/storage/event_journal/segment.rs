//! The format and names of the files (segments) in which a node keeps each shard's events on disk. A segment
//! holds consecutive events of one shard.
//!
//! A file starts with [`FILE_HEADER`], followed by frames. Each frame consists of the following little-endian
//! header and then a body, which is the bytes of an [`EventBlock`]:
//!
//! | Bytes | Content |
//! |---|---|
//! | 8 | Sequence number of the first event |
//! | 8 | Upper bound on the times of the frame's events |
//! | 4 | Number of events |
//! | 4 | Length of the body |
//! | 4 | CRC-32C of the body |
//! | 4 | CRC-32C of the shard id and the preceding fields |
//!
//! A sealed segment is no longer written to, and its file name includes the sequence number of its last
//! event. Whatever follows that event, even in the same frame, is left from a failed or interrupted write or was
//! discarded, and is ignored.

use std::io;
use std::path::Path;
use std::sync::Arc;

use engine::{EventBlock, ShardId, UnixMillis};
use raft::disk::File;

use super::sequence_ranges::SequenceRange;

/// The magic bytes and the format version.
pub(super) const FILE_HEADER: &[u8; 12] = b"FLASHJNL\x01\0\0\0";
pub(super) const DAMAGED_SUFFIX: &str = ".damaged";
const FRAME_HEADER_BYTES: usize = 32;
/// Size up to which small event blocks are merged into one frame. It is limited because every read loads a
/// whole frame.
const MERGED_FRAME_BYTES_MAX: usize = 64 << 10;

/// Describes the part of a segment file that has been synced to disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(super) first_sequence: u64,
    pub(super) last_sequence: u64,
    pub(super) newest_event_at: UnixMillis,
    pub(super) bytes: u64,
    pub(super) status: SegmentStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SegmentStatus {
    /// Events can be appended. The value is the timestamp of the segment's first block of events.
    Open(UnixMillis),
    /// A write or sync failed, so the file must not be written again. It still has the name of an open
    /// segment.
    Failed,
    Sealed,
}

impl Segment {
    pub(super) fn sequence_range(&self) -> SequenceRange {
        self.first_sequence..=self.last_sequence
    }

    pub(super) fn file_name(&self) -> String {
        let Segment { first_sequence, last_sequence, newest_event_at: UnixMillis(newest_at), .. } = self;
        match self.status {
            SegmentStatus::Sealed => format!("{first_sequence:020}-{last_sequence:020}-{newest_at}.events"),
            SegmentStatus::Open(_) | SegmentStatus::Failed => format!("{first_sequence:020}.open"),
        }
    }

    /// Parses the file name of a sealed segment. The name has no size, so `bytes` is zero in the result.
    pub(super) fn from_sealed_name(name: &str) -> Option<Segment> {
        let mut numbers = name.strip_suffix(".events")?.split('-').map(|number| number.parse().ok());
        let first_sequence = numbers.next()??;
        let last_sequence = numbers.next()??;
        let newest_event_at = UnixMillis(numbers.next()??);
        let segment = Segment {
            first_sequence,
            last_sequence,
            newest_event_at,
            bytes: 0,
            status: SegmentStatus::Sealed,
        };
        (0 < first_sequence
            && first_sequence <= last_sequence
            && last_sequence < u64::MAX
            && segment.file_name() == name)
            .then_some(segment)
    }
}

/// Appends the frames of `blocks`, which must be consecutive, to `buffer`.
pub(super) fn encode_frames(shard: ShardId, mut blocks: &[Arc<EventBlock>], buffer: &mut Vec<u8>) {
    buffer.reserve(blocks.iter().map(|block| FRAME_HEADER_BYTES + block.bytes.len()).sum());
    while let Some(first) = blocks.first() {
        let (merged, rest) = blocks.split_at(count_fitting_blocks(blocks, MERGED_FRAME_BYTES_MAX));
        let start = buffer.len();
        buffer.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
        for block in merged.iter() {
            buffer.extend_from_slice(&block.bytes);
        }
        let (header, body) = buffer[start..].split_at_mut(FRAME_HEADER_BYTES);
        let newest_at = merged.iter().map(|block| block.newest_event_at.0).fold(0, u64::max);
        let count: u32 = merged.iter().map(|block| block.event_count).sum();
        let body_len = u32::try_from(body.len()).expect("blocks are about 64 KiB");
        header[..8].copy_from_slice(&first.first_sequence.to_le_bytes());
        header[8..16].copy_from_slice(&newest_at.to_le_bytes());
        header[16..20].copy_from_slice(&count.to_le_bytes());
        header[20..24].copy_from_slice(&body_len.to_le_bytes());
        header[24..28].copy_from_slice(&crc32c::crc32c(body).to_le_bytes());
        let header_crc = header_crc(shard, header);
        header[28..].copy_from_slice(&header_crc.to_le_bytes());
        blocks = rest;
    }
}

/// Returns how many of the leading `blocks` are consecutive and fit in `bytes_max`, but at least one.
pub(super) fn count_fitting_blocks(blocks: &[Arc<EventBlock>], bytes_max: usize) -> usize {
    let mut bytes = blocks.first().map_or(0, |block| block.bytes.len());
    let fitting = blocks.windows(2).take_while(|pair| {
        bytes += pair[1].bytes.len();
        bytes <= bytes_max && pair[0].last_sequence() + 1 == pair[1].first_sequence
    });
    1 + fitting.count()
}

/// Returns the events of `block` up to `last_sequence`, if there are any.
pub(super) fn cut_after(block: EventBlock, last_sequence: u64) -> Option<EventBlock> {
    if block.last_sequence() <= last_sequence { Some(block) } else { block.slice(&(0..=last_sequence)) }
}

fn header_crc(shard: ShardId, header: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&shard.0.to_le_bytes()), &header[..28])
}

/// Returns whether `error` means that the file's content is lost, so that a retry cannot succeed.
pub(super) fn is_data_loss(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    matches!(error.kind(), InvalidData | NotFound | UnexpectedEof)
        || rustix::io::Errno::from_io_error(error) == Some(rustix::io::Errno::IO)
}

fn data_loss_error(reason: &str, offset: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{reason} at offset {offset}"))
}

/// A verified frame header.
#[derive(Clone, Copy)]
struct FrameHeader {
    first_sequence: u64,
    newest_at: UnixMillis,
    event_count: u32,
    body_len: u32,
    body_crc: u32,
    body_offset: u64,
}

impl FrameHeader {
    fn end_offset(&self) -> u64 {
        self.body_offset + u64::from(self.body_len)
    }

    fn end_sequence(&self) -> u64 {
        self.first_sequence.saturating_add(self.event_count.into())
    }
}

/// The headers of a segment's first frames. Reads add headers as they scan further into the file.
#[derive(Default)]
pub(super) struct FrameIndex(Vec<FrameHeader>);

pub(super) struct SegmentReader {
    shard: ShardId,
    file: Arc<dyn File>,
    file_len: u64,
}

impl SegmentReader {
    pub(super) fn new(shard: ShardId, file: Arc<dyn File>) -> io::Result<SegmentReader> {
        Ok(SegmentReader { shard, file_len: file.len()?, file })
    }

    /// Reads the block that contains `sequence`, which must be in `segment`, and extends `index` up to it.
    pub(super) fn read(
        &self,
        segment: &Segment,
        index: &mut FrameIndex,
        sequence: u64,
    ) -> io::Result<EventBlock> {
        let frames = &mut index.0;
        while frames.last().is_none_or(|frame| frame.end_sequence() <= sequence) {
            let (offset, expected_sequence) = match frames.last() {
                Some(frame) => (frame.end_offset(), frame.end_sequence()),
                None => (self.check_file_header()?, segment.first_sequence),
            };
            let frame = self.read_frame_header(offset)?;
            if frame.first_sequence != expected_sequence {
                return Err(data_loss_error("unexpected sequence number", offset));
            }
            frames.push(frame);
        }
        let block =
            self.read_block(&frames[frames.partition_point(|frame| frame.end_sequence() <= sequence)])?;
        Ok(cut_after(block, segment.last_sequence).expect("the block and the segment have the event"))
    }

    /// Reads every intact block up to the first damaged frame header. `path` is the file's, and says where a sealed
    /// segment ends.
    pub(super) fn intact_blocks(&self, path: &Path) -> io::Result<Vec<EventBlock>> {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let sealed = Segment::from_sealed_name(name.trim_end_matches(DAMAGED_SUFFIX));
        let last_sequence = sealed.map_or(u64::MAX, |segment| segment.last_sequence);

        let mut blocks = Vec::new();
        let mut offset = FILE_HEADER.len() as u64;
        while let Some(frame) = none_if_data_lost(self.read_frame_header(offset))? {
            let block = none_if_data_lost(self.read_block(&frame))?;
            blocks.extend(block.and_then(|block| cut_after(block, last_sequence)));
            offset = frame.end_offset();
        }
        Ok(blocks)
    }

    /// Returns the offset of the first frame.
    pub(super) fn check_file_header(&self) -> io::Result<u64> {
        let mut header = [0; FILE_HEADER.len()];
        self.file.read_at(0, &mut header)?;
        if header == *FILE_HEADER {
            Ok(header.len() as u64)
        } else {
            Err(data_loss_error("invalid file header", 0))
        }
    }

    fn read_frame_header(&self, offset: u64) -> io::Result<FrameHeader> {
        let mut header = [0; FRAME_HEADER_BYTES];
        self.file.read_at(offset, &mut header)?;
        let u32_at = |at: usize| u32::from_le_bytes(std::array::from_fn(|byte| header[at + byte]));
        let u64_at = |at: usize| u64::from_le_bytes(std::array::from_fn(|byte| header[at + byte]));
        let frame = FrameHeader {
            first_sequence: u64_at(0),
            newest_at: UnixMillis(u64_at(8)),
            event_count: u32_at(16),
            body_len: u32_at(20),
            body_crc: u32_at(24),
            body_offset: offset + FRAME_HEADER_BYTES as u64,
        };
        if u32_at(28) != header_crc(self.shard, &header) {
            return Err(data_loss_error("frame header checksum mismatch", offset));
        }
        if frame.end_offset() > self.file_len {
            return Err(data_loss_error("truncated frame", offset));
        }
        Ok(frame)
    }

    fn read_block(&self, frame: &FrameHeader) -> io::Result<EventBlock> {
        let FrameHeader {
            first_sequence,
            newest_at: newest_event_at,
            event_count,
            body_len,
            body_crc,
            body_offset,
        } = *frame;
        let mut block =
            EventBlock { first_sequence, event_count, newest_event_at, bytes: vec![0; body_len as usize] };
        self.file.read_at(body_offset, &mut block.bytes)?;
        if crc32c::crc32c(&block.bytes) != body_crc || !block.is_well_formed() {
            return Err(data_loss_error("frame checksum mismatch", body_offset));
        }
        Ok(block)
    }
}

/// Converts an error that means lost content to `None`, and keeps the errors that may be temporary.
pub(super) fn none_if_data_lost<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_data_loss(&error) => Ok(None),
        result => result.map(Some),
    }
}
