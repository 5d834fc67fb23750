//! One direction of a connection: an ordered, delayed byte stream that can be closed or reset.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, ReadBuf};

use super::link::Capacity;

/// Maximum number of unread bytes before the writer blocks.
const WINDOW_BYTES: usize = 1 << 20;

/// A byte stream from node `from_node` to node `to_node`.
#[derive(Debug)]
pub(crate) struct Pipe {
    pub(crate) from_node: u64,
    pub(crate) to_node: u64,
    state: Mutex<PipeState>,
}

#[derive(Debug, Default)]
struct PipeState {
    /// Segments with their arrival times.
    in_flight_segments: VecDeque<(u64, Bytes)>,
    arrived_segments: VecDeque<Bytes>,
    unread_bytes: usize,
    /// The writer closed the pipe. Data in flight is still delivered.
    is_write_closed: bool,
    /// The reader was dropped.
    is_read_closed: bool,
    /// A reset discards the data in flight. The exception is a reset that only the writer sees: the data then
    /// still reaches the reader, but late.
    reset: ResetStatus,
    read_waker: Option<Waker>,
    write_waker: Option<Waker>,
}

/// The reset status of each side of a pipe.
#[derive(Clone, Copy, Debug, Default)]
struct ResetStatus {
    for_reader: bool,
    for_writer: bool,
    /// The writer has not seen the reset, so its writes succeed but are discarded.
    discards_writes: bool,
}

impl PipeState {
    fn wake(&mut self) {
        self.read_waker.take().into_iter().chain(self.write_waker.take()).for_each(Waker::wake);
    }
}

impl Pipe {
    pub(crate) fn new(from_node: u64, to_node: u64) -> Arc<Pipe> {
        Arc::new(Pipe { from_node, to_node, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, PipeState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a segment that arrives at `arrives_at`, or after the previous segment if that is later.
    pub(super) fn poll_write(
        &self,
        cx: &Context<'_>,
        bytes: &[u8],
        arrives_at: u64,
    ) -> Poll<io::Result<usize>> {
        let mut state = self.state();
        if state.reset.discards_writes {
            return Poll::Ready(Ok(bytes.len()));
        }
        if state.reset.for_writer || state.is_read_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.unread_bytes >= WINDOW_BYTES {
            state.write_waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let arrives_at =
            state.in_flight_segments.back().map_or(arrives_at, |(previous, _)| arrives_at.max(*previous));
        state.unread_bytes += bytes.len();
        state.in_flight_segments.push_back((arrives_at, Bytes::copy_from_slice(bytes)));
        Poll::Ready(Ok(bytes.len()))
    }

    /// Closes the pipe, so that the reader sees EOF after the remaining data.
    pub(super) fn close_write(&self) {
        let mut state = self.state();
        // A connection that was reset does not deliver EOF.
        state.is_write_closed |= !state.reset.for_writer;
        state.wake();
    }

    /// Delivers what is due and fits into one millisecond of `capacity`. Returns its size in bytes.
    pub(crate) fn deliver(&self, now: u64, capacity: Capacity) -> usize {
        let mut state = self.state();
        let can_arrive = |(arrives_at, segment): &mut (u64, Bytes)| {
            *arrives_at <= now && segment.len() <= capacity.segment_bytes_max
        };
        let mut delivered_bytes = 0;
        while delivered_bytes < capacity.bytes_per_ms
            && let Some((arrives_at, mut segment)) = state.in_flight_segments.pop_front_if(can_arrive)
        {
            let room = capacity.bytes_per_ms - delivered_bytes;
            if segment.len() > room {
                state.in_flight_segments.push_front((arrives_at, segment.split_off(room)));
            }
            delivered_bytes += segment.len();
            state.arrived_segments.push_back(segment);
        }

        if delivered_bytes > 0 || state.is_write_closed {
            state.read_waker.take().into_iter().for_each(Waker::wake);
        }
        delivered_bytes
    }

    /// Resets the pipe for both sides.
    pub(crate) fn reset(&self) {
        let mut state = self.state();
        state.reset = ResetStatus { for_reader: true, for_writer: true, discards_writes: false };
        state.in_flight_segments.clear();
        state.wake();
    }

    /// Resets the pipe for the writer only. Data in flight still reaches the reader, no earlier than
    /// `arrives_at`.
    pub(crate) fn reset_for_writer(&self, arrives_at: u64) {
        let mut state = self.state();
        state.reset.for_writer = true;
        state.in_flight_segments.iter_mut().for_each(|(due, _)| *due = arrives_at.max(*due));
        state.wake();
    }

    /// Resets the pipe for the reader only. The writer does not notice.
    pub(crate) fn reset_for_reader(&self) {
        let mut state = self.state();
        state.reset = ResetStatus { for_reader: true, discards_writes: true, ..state.reset };
        state.in_flight_segments.clear();
        state.wake();
    }

    /// Returns whether a segment is due at `now`.
    pub(crate) fn has_due_segment(&self, now: u64) -> bool {
        self.state().in_flight_segments.front().is_some_and(|(arrives_at, _)| *arrives_at <= now)
    }

    /// Returns whether the pipe can deliver no more data.
    pub(crate) fn is_closed(&self) -> bool {
        let state = self.state();
        state.reset.for_reader
            || state.is_read_closed
            || (state.is_write_closed
                && state.in_flight_segments.is_empty()
                && state.arrived_segments.is_empty())
    }
}

pub(crate) struct PipeReader(pub(crate) Arc<Pipe>);

impl AsyncRead for PipeReader {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.state();
        if let Some(mut segment) = state.arrived_segments.pop_front() {
            let count = segment.len().min(buffer.remaining());
            buffer.put_slice(&segment[..count]);
            segment.advance(count);
            state.unread_bytes -= count;
            if !segment.is_empty() {
                state.arrived_segments.push_front(segment);
            }
            state.write_waker.take().into_iter().for_each(Waker::wake);
            return Poll::Ready(Ok(()));
        }
        if state.reset.for_reader {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if state.is_write_closed && state.in_flight_segments.is_empty() {
            return Poll::Ready(Ok(()));
        }
        state.read_waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for PipeReader {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.is_read_closed = true;
        state.wake();
    }
}
