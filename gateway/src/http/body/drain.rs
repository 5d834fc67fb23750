//! Drains request bodies that the handler did not read. Most rejections happen before the body is read, while
//! the client may still be sending. Closing the connection then could keep the client from receiving the
//! response.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::BoxError;
use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

use super::reader::{BodyLimits, read};
use crate::http::self_wake_filter;

/// Maximum number of bytes to drain.
const DRAIN_BYTES_MAX: usize = 16 * 1024;
/// Maximum time to wait for the rest of the body.
const DRAIN_WAIT_MAX: Duration = Duration::from_millis(100);

/// A request body from a connection or from a test.
pub(crate) trait RequestBody:
    HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static
{
}

impl<B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static> RequestBody for B {}

/// Discards the rest of the body, if it is short and arrives soon.
pub(crate) async fn drain(body: &mut impl RequestBody) {
    if !body.is_end_stream() {
        let limits = BodyLimits { bytes_max: DRAIN_BYTES_MAX, deadline: Instant::now() + DRAIN_WAIT_MAX };
        // Boxed because few requests get here, and an unboxed future would enlarge the future of every
        // request. The response is the same whether or not draining succeeds.
        let _discarded = Box::pin(read(body, limits)).await;
    }
}

/// A body whose last frame does not wake the connection's task.
pub(crate) struct QuietBody<B>(pub(crate) B);

impl<B: RequestBody> HttpBody for QuietBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let (frame, suppressed_waker) =
            self_wake_filter::read_frame_suppressing_wakeups(|| Pin::new(&mut self.0).poll_frame(context));
        // hyper wakes the connection task after each frame, and `self_wake_filter` held that wakeup back.
        // Deliver it only if the connection has more of the body to read.
        if let Some(waker) = suppressed_waker.filter(|_| !self.0.is_end_stream()) {
            waker.wake();
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

/// A body that a handler owns, and that can still be drained afterwards.
pub(crate) struct SharedBody<B>(Arc<Mutex<B>>);

impl<B: RequestBody> SharedBody<B> {
    /// Returns the handler's body, and a second handle unless it is empty.
    pub(crate) fn split(body: B) -> (Body, Option<SharedBody<B>>) {
        if body.is_end_stream() {
            return (Body::empty(), None);
        }
        let body = Arc::new(Mutex::new(body));
        (Body::new(SharedBody(Arc::clone(&body))), Some(SharedBody(body)))
    }
}

impl<B: RequestBody> HttpBody for SharedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        Pin::new(&mut *lock(&self.0)).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        lock(&self.0).is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        lock(&self.0).size_hint()
    }
}

/// Locks the body. The lock is never contended, and a body that panicked needs no special handling, so
/// poisoning is ignored.
fn lock<B>(body: &Mutex<B>) -> MutexGuard<'_, B> {
    body.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::pin;
    use std::task::Waker;

    use axum::http::Request;
    use axum::response::Response;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::http::self_wake_filter::tests::WakeCounter;

    /// Writes `parts` one at a time and polls the connection once after each. Returns how often the
    /// connection woke its own task during each poll, and the response.
    async fn send_in_parts(parts: &[&str]) -> (Vec<u32>, String) {
        let (mut client, server) = duplex(4_096);
        let service = service_fn(async |request: Request<hyper::body::Incoming>| {
            let mut incoming = QuietBody(request.into_body());
            let limits = BodyLimits { bytes_max: 100, deadline: Instant::now() + DRAIN_WAIT_MAX };
            let body = read(&mut incoming, limits).await;
            Ok::<_, Infallible>(Response::new(Body::from(body.unwrap_or_default())))
        });
        let mut connection = http1::Builder::new();
        let connection = connection.header_read_timeout(None).serve_connection(TokioIo::new(server), service);
        let mut future = pin!(self_wake_filter::wrap_connection(connection));
        let (wake_counter, mut wakeup_counts) = (Arc::new(WakeCounter::default()), Vec::new());
        let waker = Waker::from(Arc::clone(&wake_counter));
        for part in parts {
            client.write_all(part.as_bytes()).await.expect("the buffer has space");
            let before = wake_counter.get();
            assert!(future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
            wakeup_counts.push(wake_counter.get() - before);
        }
        let mut response = vec![0; 4_096];
        let length = client.read(&mut response).await.expect("the server responds");
        (wakeup_counts, String::from_utf8_lossy(&response[..length]).into_owned())
    }

    #[tokio::test]
    async fn connection_self_wakes_only_for_incomplete_body() {
        let head = "POST / HTTP/1.1\r\nhost: shop\r\ncontent-length: 4\r\n\r\n";
        let (wakeups, response) = send_in_parts(&[&format!("{head}abcd")]).await;
        assert!(wakeups == [0] && response.ends_with("\r\n\r\nabcd"), "{wakeups:?} {response}");
        let (wakeups, response) = send_in_parts(&[&format!("{head}ab"), "", "cd"]).await;
        assert!(wakeups[..2] == [1, 0] && response.ends_with("\r\n\r\nabcd"), "{wakeups:?} {response}");
    }
}
