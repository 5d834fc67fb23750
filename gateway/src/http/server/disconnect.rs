//! Socket wrapper that detects when the client of a server-sent event (SSE) stream, an import preview or an
//! export disconnects.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use axum::response::Response;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Shared flag that is set while a connection sends an SSE stream, previews an import or writes an export.
#[derive(Clone, Default)]
pub(crate) struct StreamingFlag(Arc<AtomicBool>);

impl StreamingFlag {
    pub(crate) fn set(&self, is_streaming: bool) {
        self.0.store(is_streaming, Ordering::Relaxed);
    }
}

/// Socket that treats EOF as a disconnect while its [`StreamingFlag`] is set.
///
/// A client may half-close after its request and still read the response, so EOF is normally ignored. But a
/// browser also sends EOF to close an SSE stream, and hyper alone would notice only on its second write after
/// that. An idle stream writes only a heartbeat every 15 seconds. Without this wrapper, a closed stream would
/// count toward the server's limit of open streams for up to 30 more seconds.
pub(crate) struct DisconnectDetector<S> {
    socket: S,
    streaming: StreamingFlag,
    /// A byte that was read to check for EOF. A TLS stream cannot peek.
    read_ahead: Option<u8>,
}

impl<S: AsyncRead + Unpin> DisconnectDetector<S> {
    pub(crate) fn new(socket: S, streaming: StreamingFlag) -> DisconnectDetector<S> {
        DisconnectDetector { socket, streaming, read_ahead: None }
    }

    pub(crate) fn get_ref(&self) -> &S {
        &self.socket
    }

    pub(crate) fn into_inner(self) -> S {
        self.socket
    }

    fn check_connected(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.streaming.0.load(Ordering::Relaxed) || self.read_ahead.is_some() {
            return Ok(());
        }
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        // A pending read registers the waker, so EOF from the client wakes the task.
        if Pin::new(&mut self.socket).poll_read(cx, &mut buffer)?.is_ready() {
            self.read_ahead = Some(*buffer.filled().first().ok_or(io::ErrorKind::BrokenPipe)?);
            // hyper may be waiting for this byte.
            cx.waker().wake_by_ref();
        }
        Ok(())
    }
}

impl<S: AsFd> AsFd for DisconnectDetector<S> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for DisconnectDetector<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(byte) = self.read_ahead.take_if(|_| buffer.remaining() > 0) else {
            return Pin::new(&mut self.socket).poll_read(cx, buffer);
        };
        buffer.put_slice(&[byte]);
        // Read on, or an upload would arrive one byte at a time.
        let _has_more = Pin::new(&mut self.socket).poll_read(cx, buffer)?;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for DisconnectDetector<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    /// Checks for a disconnect here because hyper flushes every time it polls the connection.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_connected(cx)?;
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

/// Response extension that marks a response as an SSE stream.
#[derive(Clone, Copy)]
pub(crate) struct StreamMarker;

pub(crate) fn is_sse_response(response: &Response) -> bool {
    response.extensions().get::<StreamMarker>().is_some()
}
