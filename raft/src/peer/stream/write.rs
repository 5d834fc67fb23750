//! Writes queued frames, batching several into one system call.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::OutgoingFrame;
use super::send_queue::SendQueueReceiver;
use crate::peer::traffic_counters::{Direction, TrafficCounters};

/// Size at which a batch stops growing. This bounds the delay of an urgent frame, such as a heartbeat, which
/// waits for at most one batch.
const BATCH_TARGET_BYTES: usize = 256 << 10;
/// Parts of a frame that are smaller than this are copied into one buffer. Larger parts are not copied.
const COPY_BELOW_BYTES: usize = 4 << 10;

/// Writes frames until the send queue is closed and empty.
///
/// # Errors
/// Fails if a write fails or makes no progress for `write_timeout`.
pub(crate) async fn write_frames<W: AsyncWrite + Unpin>(
    mut writer: W,
    mut send_queue: SendQueueReceiver,
    write_timeout: Duration,
    counters: Arc<TrafficCounters>,
) -> io::Result<()> {
    let mut batch = WriteBatch::default();
    while let Some(frame) = send_queue.next().await {
        counters.count_frame(Direction::Out, frame.kind());
        batch.push(frame);
        while batch.remaining_bytes < BATCH_TARGET_BYTES
            && let Some(frame) = send_queue.try_next()
        {
            counters.count_frame(Direction::Out, frame.kind());
            batch.push(frame);
        }
        batch.seal_tail();
        counters.count_bytes(Direction::Out, batch.remaining_bytes);

        while batch.has_remaining() {
            let writing = timeout(write_timeout, async {
                if writer.write_buf(&mut batch).await? == 0 {
                    return Err(io::ErrorKind::WriteZero.into());
                }
                if batch.has_remaining() { Ok(()) } else { writer.flush().await }
            });
            writing.await.map_err(|_| io::ErrorKind::TimedOut)??;
        }
    }
    writer.shutdown().await
}

/// Frames for one vectored write.
#[derive(Debug, Default)]
struct WriteBatch {
    parts: VecDeque<Bytes>,
    /// Copies of the small parts that were added after the last large part.
    tail: BytesMut,
    remaining_bytes: usize,
}

impl WriteBatch {
    fn push(&mut self, frame: OutgoingFrame) {
        let (head, body) = frame.into_parts();
        self.remaining_bytes += head.len();
        self.tail.extend_from_slice(&head);
        for part in body {
            self.remaining_bytes += part.len();
            if part.len() < COPY_BELOW_BYTES {
                self.tail.extend_from_slice(&part);
            } else {
                self.seal_tail();
                self.parts.push_back(part);
            }
        }
    }

    /// Moves the contents of `tail` to the end of `parts`.
    fn seal_tail(&mut self) {
        if !self.tail.is_empty() {
            self.parts.push_back(self.tail.split().freeze());
        }
    }
}

impl Buf for WriteBatch {
    fn remaining(&self) -> usize {
        self.remaining_bytes
    }

    fn chunk(&self) -> &[u8] {
        self.parts.front().map_or(&[], |part| part)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let filled = slices.len().min(self.parts.len());
        for (slice, part) in slices.iter_mut().zip(&self.parts) {
            *slice = IoSlice::new(part);
        }
        filled
    }

    fn advance(&mut self, mut count: usize) {
        self.remaining_bytes -= count;
        while let Some(part) = self.parts.front_mut()
            && count > 0
        {
            let step = count.min(part.len());
            part.advance(step);
            count -= step;
            if part.is_empty() {
                self.parts.pop_front();
            }
        }
    }
}
