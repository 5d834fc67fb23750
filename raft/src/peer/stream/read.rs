//! Reads length-prefixed frames from a peer's byte stream.

use std::io;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::frame::{Frame, FrameHeader, HEADER_BYTES, LENGTH_FIELD_BYTES};
use crate::peer::traffic_counters::{Direction, ReadCount, TrafficCounters, increment};

/// Minimum number of bytes by which the read buffer grows.
const GROWTH_BYTES_MIN: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("read failed: {0}")]
    Io(#[from] io::Error),
    #[error("the stream ended in the middle of a frame")]
    Truncated,
    #[error("frame length {bytes} exceeds the limit of {bytes_max} bytes")]
    TooLarge { bytes: usize, bytes_max: usize },
    #[error("received HTTP: this is a client address, not a peer address")]
    ReceivedHttp,
    #[error("frame length {bytes} is shorter than a header")]
    TooShort { bytes: usize },
    #[error("unknown frame kind {kind}")]
    UnknownKind { kind: u8 },
}

impl ReadError {
    /// Returns `false` if the connection merely broke.
    pub(crate) fn is_protocol_violation(&self) -> bool {
        !matches!(self, Self::Io(_) | Self::Truncated)
    }
}

/// A frame reader. Its buffer grows as bytes arrive, so a peer cannot force a large allocation by declaring a
/// large frame length.
#[derive(Debug)]
pub(crate) struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    frame_bytes_max: usize,
    counters: Arc<TrafficCounters>,
    /// The peer's counter in [`ReadCounts`](crate::peer::ReadCounts), once the handshake has named it.
    pub(super) read_count: Arc<ReadCount>,
    has_new_bytes: bool,
}

/// What a reader has received since it was last asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadProgress {
    Nothing,
    WholeFrames,
    /// Bytes have arrived, and the rest of their frame is still on its way.
    PartOfFrame,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(io: R, frame_bytes_max: usize, counters: Arc<TrafficCounters>) -> Self {
        Self {
            io,
            buffer: BytesMut::new(),
            frame_bytes_max,
            counters,
            read_count: Arc::default(),
            has_new_bytes: false,
        }
    }

    pub(crate) fn take_progress(&mut self) -> ReadProgress {
        if !std::mem::take(&mut self.has_new_bytes) {
            ReadProgress::Nothing
        } else if self.buffer.is_empty() {
            ReadProgress::WholeFrames
        } else {
            ReadProgress::PartOfFrame
        }
    }

    /// Sets the maximum size of subsequent frames.
    pub(crate) fn set_frame_bytes_max(&mut self, bytes: usize) {
        self.frame_bytes_max = bytes;
    }

    /// Returns the next frame, or `None` at a clean end of stream. Cancel safe.
    ///
    /// # Errors
    /// After an error, frame boundaries are lost and the stream must be closed.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, ReadError> {
        loop {
            let missing = match self.missing_bytes()? {
                0 => return Ok(Some(self.take_frame()?)),
                missing => missing,
            };
            self.grow_buffer_if_needed(missing);
            match self.io.read_buf(&mut self.buffer).await? {
                0 if self.buffer.is_empty() => return Ok(None),
                0 => return Err(ReadError::Truncated),
                bytes => {
                    self.counters.count_bytes(Direction::In, bytes);
                    increment(&self.read_count.reads);
                    self.has_new_bytes = true;
                }
            }
        }
    }

    /// Returns the next frame if it is already fully buffered.
    pub(crate) fn try_next(&mut self) -> Result<Option<Frame>, ReadError> {
        (self.missing_bytes()? == 0).then(|| self.take_frame()).transpose()
    }

    /// Returns the number of bytes still missing from the first buffered frame.
    fn missing_bytes(&self) -> Result<usize, ReadError> {
        let Some(length_prefix) = self.buffer.first_chunk::<LENGTH_FIELD_BYTES>() else {
            return Ok(LENGTH_FIELD_BYTES + HEADER_BYTES - self.buffer.len());
        };
        let frame_bytes = usize::try_from(u32::from_le_bytes(*length_prefix)).unwrap_or(usize::MAX);
        if length_prefix == b"HTTP" {
            return Err(ReadError::ReceivedHttp);
        }
        if frame_bytes > self.frame_bytes_max {
            return Err(ReadError::TooLarge { bytes: frame_bytes, bytes_max: self.frame_bytes_max });
        }
        if frame_bytes < HEADER_BYTES {
            return Err(ReadError::TooShort { bytes: frame_bytes });
        }
        Ok((LENGTH_FIELD_BYTES + frame_bytes).saturating_sub(self.buffer.len()))
    }

    /// Removes the first frame, which must be fully buffered.
    fn take_frame(&mut self) -> Result<Frame, ReadError> {
        let frame_bytes = usize::try_from(self.buffer.get_u32_le()).unwrap_or(usize::MAX);
        let mut body = self.buffer.split_to(frame_bytes);
        let header_bytes =
            body.first_chunk::<HEADER_BYTES>().expect("frames shorter than a header are rejected earlier");
        let Some(header) = FrameHeader::decode(header_bytes) else {
            return Err(ReadError::UnknownKind { kind: header_bytes[0] });
        };
        body.advance(HEADER_BYTES);
        self.counters.count_frame(Direction::In, header.kind);
        Ok(Frame { header, body: body.freeze() })
    }

    /// Grows the buffer if it is nearly full. The added space is at most `GROWTH_BYTES_MIN` or the number of
    /// bytes already buffered, whichever is larger.
    fn grow_buffer_if_needed(&mut self, missing: usize) {
        let spare = self.buffer.capacity() - self.buffer.len();
        if spare < missing.min(GROWTH_BYTES_MIN / 16) || spare == 0 {
            self.buffer.reserve(missing.clamp(GROWTH_BYTES_MIN, GROWTH_BYTES_MIN.max(self.buffer.len())));
        }
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.buffer.capacity()
    }
}
