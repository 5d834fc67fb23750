//! The socket as h2 sees it, which saves h2 needless reads and writes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A socket with or without TLS. It is a trait object, so that HTTP/2 is compiled once.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Makes a [`Socket`] seem empty, because h2 tries to read and flush it again for each request that it hands out.
///
/// It must be set only after h2 has been polled in the same turn. That poll has left a waker with the real socket.
#[derive(Clone, Default)]
pub(super) struct ReadPause(Arc<AtomicBool>);

impl ReadPause {
    pub(super) fn set(&self, is_paused: bool) {
        self.0.store(is_paused, Relaxed);
    }

    fn is_set(&self) -> bool {
        self.0.load(Relaxed)
    }
}

/// It offers no vectored writes. h2 then copies bodies of up to 1 KiB into its buffer, instead of only 256 bytes, so that
/// the responses to many holds share a system call and a TLS record.
pub(super) struct Socket {
    stream: Box<dyn Stream>,
    read_pause: ReadPause,
    is_flushed: bool,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Stream>, read_pause: ReadPause) -> Socket {
        Socket { stream, read_pause, is_flushed: false }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read_pause.is_set() {
            return Poll::Pending;
        }

        // TLS may have to answer what it reads.
        self.is_flushed = false;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.is_flushed = false;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_flushed {
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
