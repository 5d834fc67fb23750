//! Dates each request to the earliest time at which it may have reached this machine.
//!
//! A leader rejects a request that arrived before its idempotency key was refused (ADR 44), so the date must
//! include any wait in the kernel's queues. Whatever is read from a socket arrived after the socket was last
//! known to be empty. For an idle socket, its thread's [`Watermark`] keeps that time current.
//!
//! All times are [`micros_since_boot`] values, which include a suspend of the machine.

use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use platform::micros_since_boot;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::coop::has_budget_remaining;

const WATERMARK_INTERVAL: Duration = Duration::from_millis(25);
/// A request that cannot have waited this long is dated when its head is parsed. The watermark lags, so a
/// prompt retry would otherwise seem older than the refusal that it follows, and be rejected. Clients are
/// assumed to wait at least this long before they give up on a request.
const IGNORED_WAIT_US: u64 = 100_000;
const NEVER: u64 = u64::MAX;

tokio::task_local! {
    /// The date of the request that is being handled.
    pub(crate) static REQUEST_DATE_US: u64;
}

/// Returns the date of the request that is being handled. An in-process request is dated now.
pub(crate) fn request_date_us() -> u64 {
    REQUEST_DATE_US.try_with(|date_us| *date_us).unwrap_or_else(|_| micros_since_boot())
}

/// A time before which a single-threaded runtime has handled all input: each task that was waiting for that
/// input has run since.
#[derive(Clone, Default)]
pub(crate) struct Watermark(Arc<AtomicU64>);

impl Watermark {
    /// Advances the watermark of the current runtime until cancelled.
    pub(crate) async fn run(self) {
        loop {
            if let Err(error) = self.advance().await {
                tracing::warn!(%error, "cannot date requests, so they may get 503; check the open file limit");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }

    /// Sends bytes through a socket pair. The kernel reports ready sockets in order and the runtime runs
    /// their tasks in order, so each byte queues behind all earlier input. A timer would overtake that input,
    /// because the runtime collects only 1,024 events at a time.
    async fn advance(&self) -> io::Result<()> {
        let (mut sender, mut receiver) = UnixStream::pair()?;
        loop {
            let sent_at_us = micros_since_boot();
            sender.write_all(&[0]).await?;
            // After a read that does not fill its buffer, tokio waits for the kernel's next report.
            if receiver.read(&mut [0; 2]).await? > 0 {
                self.0.store(sent_at_us, Relaxed);
            }
            tokio::time::sleep(WATERMARK_INTERVAL).await;
        }
    }

    fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A lower bound on the arrival of a socket's unread input: a connection's bytes or a listener's connections.
/// Only the socket's task uses it. The fields are atomic so that the task is `Send`.
#[derive(Default)]
pub(crate) struct UnreadInput {
    watermark: Watermark,
    /// When the runtime began to watch the socket. An earlier watermark says nothing about it.
    watched_since_us: u64,
    since_us: AtomicU64,
    /// The value of `since_us` for the task's next poll. HTTP/2 reads all it can before it yields the first
    /// request, so the bound must not advance within a poll.
    next_since_us: AtomicU64,
    /// Whether new input wakes the task.
    is_awaited: AtomicBool,
    /// How much of the input that was queued at `counted_at_us` is still unread, at most.
    counted_len: AtomicU64,
    counted_at_us: AtomicU64,
}

impl UnreadInput {
    pub(crate) fn new(watermark: Watermark, since_us: u64) -> UnreadInput {
        UnreadInput {
            watermark,
            watched_since_us: micros_since_boot(),
            since_us: since_us.into(),
            ..UnreadInput::default()
        }
    }

    pub(crate) fn since_us(&self) -> u64 {
        self.since_us.load(Relaxed)
    }

    /// Runs `reader`, which makes all reads of the socket.
    pub(crate) fn track<F: Future>(&self, mut reader: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |context| {
            if self.is_awaited.load(Relaxed) && self.watermark.get() > self.watched_since_us {
                self.record_drained();
            }
            self.is_awaited.store(false, Relaxed);
            self.since_us.store(self.since_us().max(self.next_since_us.load(Relaxed)), Relaxed);
            reader.as_mut().poll(context)
        })
    }

    /// Records a read that returned `Pending`. tokio also returns that to make a busy task yield.
    pub(crate) fn record_pending(&self) {
        self.is_awaited.store(has_budget_remaining(), Relaxed);
    }

    fn record_drained(&self) {
        self.next_since_us.store(self.watermark.get(), Relaxed);
        self.counted_len.store(0, Relaxed);
    }

    /// Records a read of `len` that may have left input behind. A busy socket may never be empty, so the
    /// bound also advances once everything that was queued at some time has been read. `queued_len_max` is
    /// called at most once per [`WATERMARK_INTERVAL`].
    pub(crate) fn record_read(&self, len: u64, queued_len_max: impl FnOnce() -> u64) {
        let mut counted_len = self.counted_len.load(Relaxed);
        if counted_len > 0 {
            counted_len = counted_len.saturating_sub(len);
        } else if self.watermark.get() > self.counted_at_us.load(Relaxed) {
            self.counted_at_us.store(self.watermark.get(), Relaxed);
            counted_len = queued_len_max();
        }
        self.counted_len.store(counted_len, Relaxed);
        if counted_len == 0 {
            self.next_since_us.fetch_max(self.counted_at_us.load(Relaxed), Relaxed);
        }
    }
}

/// Dates the requests of one connection.
pub(crate) struct RequestDates {
    pub(crate) input: UnreadInput,
    connected_at_us: u64,
    /// Until the first response, a request that arrives before this time is dated `connected_at_us`.
    handshake_until_us: AtomicU64,
    /// The bound of the latest read. It also holds for pipelined requests, because hyper reads only when it
    /// has no complete request left.
    last_read_us: AtomicU64,
    /// The bound of the first HTTP/1 bytes since the connection was last idle, or [`NEVER`].
    first_read_us: AtomicU64,
}

impl RequestDates {
    pub(crate) fn new(watermark: Watermark, connected_at_us: u64) -> RequestDates {
        RequestDates {
            input: UnreadInput::new(watermark, connected_at_us),
            connected_at_us,
            handshake_until_us: 0.into(),
            last_read_us: connected_at_us.into(),
            first_read_us: NEVER.into(),
        }
    }

    /// Records the end of the TLS or HTTP/2 handshake. A request that follows at once has waited for it in the client.
    pub(crate) fn record_handshake(&self) {
        self.handshake_until_us.store(micros_since_boot() + IGNORED_WAIT_US, Relaxed);
    }

    /// Records that HTTP/1 bytes were read, so that a slow request head is dated by its first part.
    pub(crate) fn record_http1_bytes(&self) {
        self.first_read_us.store(self.earliest_read_us(), Relaxed);
    }

    pub(crate) fn record_response(&self) {
        self.handshake_until_us.store(0, Relaxed);
    }

    /// Records that HTTP/1 starts to wait for a request. That is after it has discarded the unread body of the
    /// previous one, whose bytes must not date the next.
    pub(crate) fn record_http1_idle(&self) {
        self.first_read_us.store(NEVER, Relaxed);
    }

    /// Returns the date of the request whose head was just parsed.
    pub(crate) fn date_request(&self) -> u64 {
        let mut earliest_us = self.earliest_read_us();
        let now_us = micros_since_boot();
        if earliest_us < self.handshake_until_us.load(Relaxed) {
            earliest_us = self.connected_at_us;
        }
        if now_us.saturating_sub(earliest_us) < IGNORED_WAIT_US { now_us } else { earliest_us }
    }

    fn earliest_read_us(&self) -> u64 {
        self.first_read_us.load(Relaxed).min(self.last_read_us.load(Relaxed))
    }
}

/// A client's socket, which reports its reads to `dates`.
pub(crate) struct DatedStream {
    pub(crate) tcp: TcpStream,
    pub(crate) dates: Arc<RequestDates>,
    /// Bytes that were read before the protocol was known. They keep the date of that read.
    pub(crate) unread: Bytes,
}

impl AsFd for DatedStream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.tcp.as_fd()
    }
}

impl AsyncRead for DatedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let capacity = buffer.remaining();
        if !self.unread.is_empty() {
            let len = self.unread.len().min(capacity);
            buffer.put_slice(&self.unread.split_to(len));
            return Poll::Ready(Ok(()));
        }

        let result = Pin::new(&mut self.tcp).poll_read(cx, buffer);
        let input = &self.dates.input;
        if result.is_pending() {
            input.record_pending();
        } else if buffer.remaining() < capacity {
            self.dates.last_read_us.store(input.since_us(), Relaxed);
            if buffer.remaining() > 0 {
                input.record_drained();
            } else {
                input.record_read(capacity as u64, || {
                    rustix::io::ioctl_fionread(&self.tcp).unwrap_or(u64::MAX)
                });
            }
        }
        result
    }
}

impl AsyncWrite for DatedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match slices {
            // `send` is cheaper than `writev`, which passes through the file layer.
            [bytes] => Pin::new(&mut self.tcp).poll_write(cx, bytes),
            _ => Pin::new(&mut self.tcp).poll_write_vectored(cx, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn bound_of_a_socket_that_is_never_empty_follows_its_queue() {
        let input = UnreadInput::new(Watermark::default(), 5);
        let mut bounds = Vec::new();
        for watermark_us in (10..80).step_by(10) {
            input.watermark.0.store(watermark_us, Relaxed);
            input.track(pin!(async { input.record_read(1, || 2) })).await;
            bounds.push(input.since_us());
        }
        assert_eq!(bounds, [5, 5, 5, 10, 10, 10, 40]);
    }
}
