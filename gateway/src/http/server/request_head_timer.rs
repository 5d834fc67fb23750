//! Separate HTTP/1.1 timeouts for an idle connection and for a request head that is being received.
//!
//! hyper has one timeout for both, which starts when the previous response ends. The server sets hyper's
//! timeout to the idle timeout. When the first byte of a request arrives, [`RequestHeadTimer`] switches to
//! the header read timeout.
//! The timer also reports when the connection becomes idle, because an idle connection may be evicted (closed
//! to make room for a new client).

use std::io;
use std::os::fd::BorrowedFd;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::arrival::RequestDates;
use super::eviction::ConnectionActivity;
use super::{ConnectionConfig, socket};
use crate::http::lazy_timer::LazyTimer;

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The timer of one connection. Clones share it.
#[derive(Clone)]
pub(crate) struct RequestHeadTimer(Arc<TimerState>);

struct TimerState {
    header_read_timeout: Duration,
    idle_timeout: Duration,
    activity: Arc<ConnectionActivity>,
    dates: Arc<RequestDates>,
    /// Whether bytes have arrived since the connection became idle.
    has_received_bytes: AtomicBool,
    deadline: Mutex<PhaseDeadline>,
}

struct PhaseDeadline {
    phase: ConnectionPhase,
    timer: LazyTimer,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionPhase {
    /// hyper has not started to wait for the first request.
    New,
    Idle,
    ReadingHead,
}

impl RequestHeadTimer {
    /// Starts the timeout for the first request. The idle timeout applies only after the connection has
    /// completed a request.
    pub(crate) fn start(
        config: &ConnectionConfig,
        activity: Arc<ConnectionActivity>,
        dates: Arc<RequestDates>,
    ) -> RequestHeadTimer {
        let ConnectionConfig { header_read_timeout, idle_timeout, .. } = *config;
        let timer = LazyTimer::new(tokio::time::Instant::now() + header_read_timeout);
        let deadline = Mutex::new(PhaseDeadline { phase: ConnectionPhase::New, timer });
        let has_received_bytes = AtomicBool::new(false);
        RequestHeadTimer(Arc::new(TimerState {
            header_read_timeout,
            idle_timeout,
            activity,
            dates,
            has_received_bytes,
            deadline,
        }))
    }

    /// Wraps the connection's stream, so that the timer notices when a request begins.
    pub(crate) fn wrap_stream<S>(
        &self,
        stream: S,
        get_socket: fn(&S) -> BorrowedFd<'_>,
    ) -> ObservedStream<S> {
        ObservedStream { stream, get_socket, timer: self.clone(), withheld_len: Some(0) }
    }

    /// Runs each time that hyper starts to wait for a request.
    fn start_waiting(&self, idle_deadline: Instant) {
        let idle_deadline = tokio::time::Instant::from(idle_deadline);
        // hyper computed the deadline as the current time plus the idle timeout. Subtracting the timeout
        // gives the current time without another clock read.
        self.0.activity.set_idle(idle_deadline - self.0.idle_timeout);
        let mut deadline = self.lock_deadline();
        if deadline.phase == ConnectionPhase::New {
            deadline.phase = ConnectionPhase::ReadingHead;
        } else {
            deadline.phase = ConnectionPhase::Idle;
            deadline.timer.set(idle_deadline);
            self.0.has_received_bytes.store(false, Ordering::Relaxed);
            self.0.dates.record_http1_idle();
        }
    }

    /// Ignores lock poisoning, because only the connection's task takes the lock.
    fn lock_deadline(&self) -> MutexGuard<'_, PhaseDeadline> {
        self.0.deadline.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Timer for RequestHeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, idle_deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.start_waiting(idle_deadline);
        Box::pin(self.clone())
    }

    /// Reuses the existing `Sleep`. The default implementation would allocate a new one for each request.
    fn reset(&self, _: &mut Pin<Box<dyn Sleep>>, idle_deadline: Instant) {
        self.start_waiting(idle_deadline);
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into()
    }
}

impl Sleep for RequestHeadTimer {}

impl Future for RequestHeadTimer {
    type Output = ();

    /// hyper polls the timer only while the request head is incomplete. If the whole head arrives in one
    /// read, the header read timeout is therefore never started.
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut deadline = self.lock_deadline();
        if deadline.phase == ConnectionPhase::Idle && self.0.has_received_bytes.load(Ordering::Relaxed) {
            deadline.phase = ConnectionPhase::ReadingHead;
            deadline.timer.set(tokio::time::Instant::now() + self.0.header_read_timeout);
        }
        deadline.timer.poll(context)
    }
}

/// A stream that reports its reads to a [`RequestHeadTimer`], and that ends when the connection is evicted.
pub(crate) struct ObservedStream<S> {
    stream: S,
    get_socket: fn(&S) -> BorrowedFd<'_>,
    timer: RequestHeadTimer,
    /// How much of the HTTP/2 preface has arrived, or `None` once the first bytes were passed on.
    withheld_len: Option<usize>,
}

impl<S> ObservedStream<S> {
    pub(crate) fn into_inner(self) -> S {
        self.stream
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ObservedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.withheld_len {
            None => self.poll_observed(cx, buffer),
            Some(withheld_len) => self.poll_first_bytes(withheld_len, cx, buffer),
        }
    }
}

impl<S: AsyncRead + Unpin> ObservedStream<S> {
    /// Withholds an incomplete HTTP/2 preface, to which hyper would respond with 400. hyper's first buffer has room for it.
    fn poll_first_bytes(
        &mut self,
        mut withheld_len: usize,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        buffer.put_slice(&HTTP2_PREFACE[..withheld_len]);

        while self.poll_observed(cx, buffer)?.is_ready() {
            let received = &buffer.filled()[start..];
            let has_ended = received.len() == withheld_len;
            if has_ended || received == HTTP2_PREFACE || !HTTP2_PREFACE.starts_with(received) {
                self.withheld_len = None;
                return Poll::Ready(Ok(()));
            }
            withheld_len = received.len();
        }

        self.withheld_len = Some(withheld_len);
        buffer.set_filled(start);
        Poll::Pending
    }

    #[inline]
    fn poll_observed(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_read(cx, buffer);
        // A read that completes without bytes (EOF or an error) ends the connection, so it does no harm to
        // set `has_received_bytes` for it too.
        if result.is_ready() {
            self.timer.0.dates.record_http1_bytes();
            self.timer.0.has_received_bytes.store(true, Ordering::Relaxed);
        } else if self.timer.0.activity.is_marked_for_eviction()
            && !socket::has_unread_data(&(self.get_socket)(&self.stream))
        {
            return Poll::Ready(Ok(()));
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ObservedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
