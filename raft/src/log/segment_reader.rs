//! Reads a segment's frames from front to back, without holding the whole file in memory.

use std::sync::Arc;

use bytes::Bytes;

use super::error::Error;
use super::frame::{self, FrameHeader};
use super::replay::VerifiedFrame;
use super::segment::{PAGE_BYTES, Segment};

/// The size of a read, unless a frame is larger.
const WINDOW_BYTES: u32 = 1 << 20;

/// A frame header whose sequence number is higher than the expected one. It proves that a synced frame was
/// lost.
#[derive(Clone, Copy)]
pub(super) struct LaterFrame {
    pub(super) offset: u32,
    pub(super) sequence: u64,
}

pub(super) struct SegmentReader<'a> {
    pub(super) segment: &'a Arc<Segment>,
    window: Bytes,
    window_offset: u32,
}

impl<'a> SegmentReader<'a> {
    /// Drops the file's cached pages, so that the reader sees what the device holds.
    pub(super) fn open(segment: &'a Arc<Segment>) -> Result<SegmentReader<'a>, Error> {
        segment.file.drop_cache().map_err(Error::io("drop cached pages of", &segment.path))?;
        Ok(SegmentReader { segment, window: Bytes::new(), window_offset: 0 })
    }

    pub(super) fn header_at(&mut self, offset: u32) -> Result<Option<FrameHeader>, Error> {
        let bytes = self.read(offset, frame::HEADER_BYTES as u64)?;
        Ok(bytes.and_then(|bytes| FrameHeader::decode(&bytes, self.segment.checksum_seed)))
    }

    /// Tries every page from offset `from` on, because a damaged frame's length cannot be trusted. At each start, this reads
    /// all of the log's unused space, which is not needed again.
    pub(super) fn first_later_frame(
        &self,
        from: u32,
        expected_sequence: u64,
    ) -> Result<Option<LaterFrame>, Error> {
        const PAGE: usize = PAGE_BYTES as usize;
        let Segment { file, path, size_bytes, checksum_seed, .. } = &**self.segment;
        let mut buffer = vec![0; WINDOW_BYTES as usize + PAGE];
        let padding = buffer.as_ptr().addr().wrapping_neg() % PAGE;

        for start in (from..*size_bytes).step_by(WINDOW_BYTES as usize) {
            let window = &mut buffer[padding..][..WINDOW_BYTES.min(size_bytes - start) as usize];
            file.read_uncached_at(start.into(), window).map_err(Error::io("read", path))?;
            for (offset, page) in (start..).step_by(PAGE).zip(window.chunks(PAGE)) {
                if let Some(FrameHeader { sequence, .. }) = FrameHeader::decode(page, *checksum_seed)
                    && sequence > expected_sequence
                {
                    return Ok(Some(LaterFrame { offset, sequence }));
                }
            }
        }
        Ok(None)
    }

    /// Returns the frame at `offset` if it is intact and has the number `sequence` (any, if `None`).
    pub(super) fn frame_at(
        &mut self,
        offset: u32,
        sequence: Option<u64>,
    ) -> Result<Option<VerifiedFrame<'a>>, Error> {
        let is_expected = |header: &FrameHeader| {
            sequence.is_none_or(|sequence| sequence == header.sequence)
                && header.is_first_in_segment == (offset == PAGE_BYTES)
        };
        let Some(header) = self.header_at(offset)?.filter(is_expected) else { return Ok(None) };

        let segment = self.segment;
        let bytes = self.read(offset, header.frame_bytes())?;
        let intact = bytes.filter(|bytes| header.is_body_intact(bytes, segment.checksum_seed));
        Ok(intact.map(|bytes| VerifiedFrame { segment, offset, header, bytes }))
    }

    /// Returns `None` if the segment ends too early.
    fn read(&mut self, offset: u32, len: u64) -> Result<Option<Bytes>, Error> {
        let remaining = self.segment.size_bytes.saturating_sub(offset);
        let Some(len) = u32::try_from(len).ok().filter(|len| *len <= remaining) else { return Ok(None) };

        if offset < self.window_offset || (offset - self.window_offset + len) as usize > self.window.len() {
            // Reuse the old buffer if possible, because the page faults of a new one would cost more than the
            // read.
            let mut buffer = Vec::from(std::mem::take(&mut self.window));
            let window_len = len.max(WINDOW_BYTES).min(remaining) as usize;
            if buffer.len() != window_len {
                buffer = vec![0; window_len];
            }

            self.segment
                .file
                .read_at(offset.into(), &mut buffer)
                .map_err(Error::io("read", &self.segment.path))?;
            self.window = buffer.into();
            self.window_offset = offset;
        }

        let start = (offset - self.window_offset) as usize;
        Ok(Some(self.window.slice(start..start + len as usize)))
    }
}
