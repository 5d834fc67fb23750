//! Bodies that nobody read. A refusal mostly comes before the body is looked at, and a client may still be sending it then: if
//! the connection were closed on that, it would not get to read the refusal.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::BoxError;
use axum::body::Body;
use axum::http::Request;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

use super::bytes::{Bounds, read};
use crate::echo;

/// How much of it is taken in all the same, and for how long it is waited for.
const BYTES_MAX: usize = 16 * 1024;
const WAIT_MAX: Duration = Duration::from_millis(100);

/// A body as it comes from a client, or from a test.
pub(crate) trait Coming:
    HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static
{
}

impl<B: HttpBody<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static> Coming for B {}

/// A hold on the body of a request that is being answered; nothing if it has none.
pub(crate) struct Unread<B>(Option<Lent<B>>);

/// The body as those get it who answer.
struct Lent<B>(Arc<Mutex<B>>);

impl<B: Coming> Unread<B> {
    /// Takes hold of the body of a request.
    pub(crate) fn of(request: Request<B>) -> (Request<Body>, Unread<B>) {
        let mut unread = Unread(None);
        let request = request.map(|body| {
            if body.is_end_stream() {
                return Body::empty();
            }
            let body = Arc::new(Mutex::new(body));
            unread.0 = Some(Lent(Arc::clone(&body)));
            Body::new(Lent(body))
        });
        (request, unread)
    }

    /// Takes in what was not read, if it is short and about to be there.
    pub(crate) async fn take_in(self) {
        if let Some(body) = self.0.filter(|body| !body.is_end_stream()) {
            let bounds = Bounds { bytes_max: BYTES_MAX, deadline: Instant::now() + WAIT_MAX };
            // On the heap, since hardly any request has room for it in vain then. Whatever comes of it, there is nothing more to be
            // done for it.
            let _unwanted = Box::pin(read(Body::new(body), bounds)).await;
        }
    }
}

impl<B: Coming> HttpBody for Lent<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let mut body = locked(&self.0);
        let (frame, connection) = echo::take(|| Pin::new(&mut *body).poll_frame(context));
        // Unless it is to read on, it has no need to be woken.
        if let Some(connection) = connection.filter(|_| !body.is_end_stream()) {
            connection.wake();
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        locked(&self.0).is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        locked(&self.0).size_hint()
    }
}

/// Nobody else holds it while it is polled, and one that panicked is read no further than another.
fn locked<B>(body: &Mutex<B>) -> MutexGuard<'_, B> {
    body.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::pin;
    use std::task::Waker;

    use axum::response::Response;
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::echo::tests::Count;

    /// Sends a request in these parts over a connection that is looked at once after each. How often it was woken by what it did
    /// itself, each time, and what was answered.
    async fn answered(parts: &[&str]) -> (Vec<u32>, String) {
        let (mut client, server) = duplex(4_096);
        let service = service_fn(async |request: Request<hyper::body::Incoming>| {
            let (request, _unread) = Unread::of(request);
            let bounds = Bounds { bytes_max: 100, deadline: Instant::now() + WAIT_MAX };
            let read = read(request.into_body(), bounds).await;
            Ok::<_, Infallible>(Response::new(Body::from(read.unwrap_or_default())))
        });
        let mut connection = http1::Builder::new();
        let connection = connection.header_read_timeout(None).serve_connection(TokioIo::new(server), service);
        let mut serving = pin!(echo::undisturbed(connection));
        let (count, mut woken) = (Arc::new(Count::default()), Vec::new());
        let waker = Waker::from(Arc::clone(&count));
        for part in parts {
            client.write_all(part.as_bytes()).await.expect("there is room");
            let before = count.get();
            assert!(serving.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
            woken.push(count.get() - before);
        }
        let mut answer = vec![0; 4_096];
        let length = client.read(&mut answer).await.expect("an answer");
        (woken, String::from_utf8_lossy(&answer[..length]).into_owned())
    }

    #[tokio::test]
    async fn a_connection_wakes_itself_only_for_a_body_of_which_more_is_to_come() {
        let head = "POST / HTTP/1.1\r\nhost: shop\r\ncontent-length: 4\r\n\r\n";
        let (woken, answer) = answered(&[&format!("{head}abcd")]).await;
        assert!(woken == [0] && answer.ends_with("\r\n\r\nabcd"), "{woken:?} {answer}");
        let (woken, answer) = answered(&[&format!("{head}ab"), "", "cd"]).await;
        assert!(woken[..2] == [1, 0] && answer.ends_with("\r\n\r\nabcd"), "{woken:?} {answer}");
    }
}
