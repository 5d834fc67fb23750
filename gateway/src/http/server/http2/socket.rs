//! The socket as h2 sees it, which saves h2 needless reads and writes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A socket with or without TLS. It is a trait object, so that HTTP/2 is compiled once.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// How much h2 may still read before the [`Socket`] seems empty. One read can exceed it.
///
/// A socket that only seems empty wakes nobody. So each turn must end with a poll of h2 that had allowance left, which
/// has left a waker with the real socket.
#[derive(Clone)]
pub(super) struct ReadAllowance(Arc<AtomicUsize>);

impl ReadAllowance {
    pub(super) fn unlimited() -> ReadAllowance {
        ReadAllowance(Arc::new(usize::MAX.into()))
    }

    pub(super) fn set(&self, bytes: usize) {
        self.0.store(bytes, Relaxed);
    }

    pub(super) fn get(&self) -> usize {
        self.0.load(Relaxed)
    }
}

/// It offers no vectored writes. h2 then copies bodies of up to 1 KiB into its buffer, instead of only 256 bytes, so that
/// the responses to many holds share a system call and a TLS record.
pub(super) struct Socket {
    stream: Box<dyn Stream>,
    read_allowance: ReadAllowance,
    is_flushed: bool,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Stream>, read_allowance: ReadAllowance) -> Socket {
        Socket { stream, read_allowance, is_flushed: false }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let allowance = self.read_allowance.get();
        if allowance == 0 {
            return Poll::Pending;
        }

        // TLS may have to answer what it reads.
        self.is_flushed = false;
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;

        self.read_allowance.set(allowance.saturating_sub(room - buffer.remaining()));
        Poll::Ready(Ok(()))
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
