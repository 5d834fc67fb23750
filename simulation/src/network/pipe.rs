//! One direction of a connection: an ordered, delayed byte stream that can be closed or reset.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::traffic::Network;
use crate::machine::Life;

/// Maximum number of unread bytes before the writer blocks.
const WINDOW_BYTES: usize = 1 << 20;

/// One direction of a connection.
#[derive(Debug)]
pub(crate) struct Pipe {
    pub(crate) from: u64,
    pub(crate) to: u64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Segments with their arrival times.
    under_way: VecDeque<(u64, Bytes)>,
    arrived: VecDeque<Bytes>,
    bytes: usize,
    /// The writer closed the pipe. Data in flight is still delivered.
    finished: bool,
    /// The reader was dropped.
    unread: bool,
    /// Which sides have seen a reset. Data in flight is lost, or arrives late at a reader that has not seen
    /// it yet.
    broken: Broken,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// The reset status of each side of a pipe.
#[derive(Clone, Copy, Debug, Default)]
struct Broken {
    for_reader: bool,
    for_writer: bool,
    /// The writer has not seen the reset, so its writes succeed but are discarded.
    unnoticed: bool,
}

impl State {
    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }
}

impl Pipe {
    pub(crate) fn new(from: u64, to: u64) -> Arc<Pipe> {
        Arc::new(Pipe { from, to, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Delivers the segments that are due and returns their size in bytes.
    pub(crate) fn deliver(&self, now: u64) -> usize {
        let mut state = self.state();
        let mut bytes = 0;
        while let Some((_, segment)) = state.under_way.pop_front_if(|(at, _)| *at <= now) {
            bytes += segment.len();
            state.arrived.push_back(segment);
        }
        if bytes > 0 || state.finished {
            state.reader.take().into_iter().for_each(Waker::wake);
        }
        bytes
    }

    /// Resets the pipe for both sides.
    pub(crate) fn reset(&self) {
        let mut state = self.state();
        state.broken = Broken { for_reader: true, for_writer: true, unnoticed: false };
        state.under_way.clear();
        state.wake();
    }

    /// Resets the pipe for the writer only. Data in flight still reaches the reader, no earlier than
    /// `arrives_at`.
    pub(crate) fn break_behind_reader(&self, arrives: u64) {
        let mut state = self.state();
        state.broken.for_writer = true;
        state.under_way.iter_mut().for_each(|(at, _)| *at = arrives.max(*at));
        state.wake();
    }

    /// Resets the pipe for the reader only. The writer does not notice.
    pub(crate) fn break_behind_writer(&self) {
        let mut state = self.state();
        state.broken = Broken { for_reader: true, unnoticed: true, ..state.broken };
        state.under_way.clear();
        state.wake();
    }

    /// Returns whether a segment is due at `now`.
    pub(crate) fn is_due(&self, now: u64) -> bool {
        self.state().under_way.front().is_some_and(|(at, _)| *at <= now)
    }

    /// Returns whether the pipe can deliver no more data.
    pub(crate) fn is_over(&self) -> bool {
        let state = self.state();
        state.broken.for_reader
            || state.unread
            || (state.finished && state.under_way.is_empty() && state.arrived.is_empty())
    }
}

/// The read half of a pipe.
pub(crate) struct Reader(pub(crate) Arc<Pipe>);

impl AsyncRead for Reader {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.state();
        if let Some(mut first) = state.arrived.pop_front() {
            let count = first.len().min(buffer.remaining());
            buffer.put_slice(&first[..count]);
            first.advance(count);
            state.bytes -= count;
            if !first.is_empty() {
                state.arrived.push_front(first);
            }
            state.writer.take().into_iter().for_each(Waker::wake);
            return Poll::Ready(Ok(()));
        }
        if state.broken.for_reader {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if state.finished && state.under_way.is_empty() {
            return Poll::Ready(Ok(()));
        }
        state.reader = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.unread = true;
        state.wake();
    }
}

/// The write half of a pipe. Writes are discarded once the owning process has crashed.
pub(crate) struct Writer {
    pub(crate) pipe: Arc<Pipe>,
    pub(crate) network: Network,
    pub(crate) life: Arc<Life>,
}

impl AsyncWrite for Writer {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !self.life.acts() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let at = self.network.arrival(self.pipe.from, self.pipe.to);
        let mut state = self.pipe.state();
        if state.broken.unnoticed {
            return Poll::Ready(Ok(bytes.len()));
        }
        if state.broken.for_writer || state.unread {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.bytes >= WINDOW_BYTES {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let at = state.under_way.back().map_or(at, |(before, _)| at.max(*before));
        state.bytes += bytes.len();
        state.under_way.push_back((at, Bytes::copy_from_slice(bytes)));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.finish();
        Poll::Ready(Ok(()))
    }
}

impl Writer {
    /// Closes the pipe, so that the reader sees EOF after the remaining data. Does nothing for a crashed
    /// process, whose peer sees a reset or silence instead.
    fn finish(&self) {
        if self.life.is_alive() {
            let mut state = self.pipe.state();
            // A connection that was reset does not deliver EOF.
            state.finished |= !state.broken.for_writer;
            state.wake();
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.finish();
    }
}
