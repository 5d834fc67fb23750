//! Detects responses that an HTTP/2 client does not read. A client can keep its flow-control window closed
//! indefinitely while the connection still looks healthy.

use std::mem::take;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};

use super::split_body::SplitBody;

/// A client must read a response of up to this size completely within the timeout of
/// [`UnreadResponses::wait_for_stall`]. A larger response may take any time, as long as the client keeps
/// reading it.
const SMALL_RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// Tracks the responses on one connection that are not fully sent yet. Responses created in the same timeout
/// period share an `Epoch`, and hold a reference to it until they are fully sent. A reference to an old epoch
/// therefore means a stalled response.
#[derive(Default)]
pub(crate) struct UnreadResponses(Mutex<Epoch>);

type Epoch = Arc<()>;

/// A response body, or a chunk of one, that holds a reference to its epoch.
struct EpochTracked<T>(T, Epoch);

/// A large body. Each time the connection accepts another chunk, the body switches to the current epoch,
/// which restarts its timeout.
struct LargeBody {
    body: EpochTracked<Body>,
    unread_responses: Arc<UnreadResponses>,
}

impl UnreadResponses {
    /// Tracks `response` until it is fully sent. SSE streams, which have no known length, are not tracked,
    /// because they stay open indefinitely.
    pub(super) fn track(self: &Arc<Self>, response: Response) -> Response {
        let Some(length @ 1..) = response.body().size_hint().exact() else { return response };
        let epoch = Arc::clone(&self.current_epoch());
        response.map(|body| {
            if length <= SMALL_RESPONSE_BYTES_MAX {
                return Body::new(EpochTracked(body, epoch));
            }
            let body = EpochTracked(Body::new(SplitBody::new(body)), epoch);
            Body::new(LargeBody { body, unread_responses: Arc::clone(self) })
        })
    }

    /// Waits until a response has been unread for longer than `timeout`. Detection takes less than twice
    /// `timeout`.
    pub(crate) async fn wait_for_stall(&self, timeout: Duration) {
        let mut previous_epoch = Epoch::default();
        loop {
            tokio::time::sleep(timeout).await;
            let ended_epoch = take(&mut *self.current_epoch());
            if Arc::strong_count(&previous_epoch) > 1 {
                return;
            }
            previous_epoch = ended_epoch;
        }
    }

    /// Locks the current epoch. Poisoning is ignored, because no code panics while holding the lock.
    fn current_epoch(&self) -> MutexGuard<'_, Epoch> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpBody for EpochTracked<Body> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.0).poll_frame(context);
        // A polled chunk can still sit in the connection's send buffer, so it holds the epoch too.
        let track_chunk = |bytes| Bytes::from_owner(EpochTracked(bytes, Arc::clone(&self.1)));
        frame.map(|frame| frame.map(|frame| frame.map(|frame| frame.map_data(track_chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl HttpBody for LargeBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let LargeBody { body, unread_responses } = &mut *self;
        body.1 = Arc::clone(&unread_responses.current_epoch());
        Pin::new(body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl AsRef<[u8]> for EpochTracked<Bytes> {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
