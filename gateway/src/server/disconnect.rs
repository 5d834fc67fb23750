//! Socket wrapper that detects when the client of a server-sent event (SSE) stream disconnects.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Shared flag that is set while a connection sends an SSE stream.
#[derive(Clone, Default)]
pub(super) struct StreamingFlag(Arc<AtomicBool>);

impl StreamingFlag {
    pub(super) fn set(&self, is_streaming: bool) {
        self.0.store(is_streaming, Ordering::Relaxed);
    }
}

/// Socket that treats EOF as a disconnect while an SSE stream is being sent.
///
/// A client may half-close after its request and still read the response, so EOF is normally ignored. But a
/// browser also sends EOF to close an SSE stream, and hyper alone would notice only on its second write after
/// that. An idle stream writes only a heartbeat every 15 seconds. Without this wrapper, a closed stream would
/// count toward the server's limit of open streams for up to 30 more seconds.
pub(super) struct DisconnectDetector {
    socket: TcpStream,
    streaming: StreamingFlag,
}

impl DisconnectDetector {
    pub(super) fn new(socket: TcpStream, streaming: StreamingFlag) -> DisconnectDetector {
        DisconnectDetector { socket, streaming }
    }

    fn check_connected(&self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.streaming.0.load(Ordering::Relaxed) {
            return Ok(());
        }
        // A pending peek registers the waker, so EOF from the client wakes the task.
        match self.socket.poll_peek(cx, &mut ReadBuf::new(&mut [0])) {
            Poll::Ready(Ok(0)) => Err(io::ErrorKind::BrokenPipe.into()),
            Poll::Ready(Err(error)) => Err(error),
            Poll::Ready(Ok(_)) | Poll::Pending => Ok(()),
        }
    }
}

impl AsFd for DisconnectDetector {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl AsyncRead for DisconnectDetector {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl AsyncWrite for DisconnectDetector {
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
