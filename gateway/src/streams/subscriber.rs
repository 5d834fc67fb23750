//! A single SSE response: events interleaved with heartbeats.

use std::convert::Infallible;
use std::future::Future;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, header};
use axum::response::Response;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::event::{HEARTBEAT, opening};
use super::slot::StreamSlot;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// Range of the browser's reconnect delay. It is randomized because all clients of a stopping node reconnect
/// together.
const RETRY_MS: std::ops::Range<u64> = 500..4_500;
/// Disables response buffering in nginx.
const UNBUFFERED: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));

/// Response extension that marks a stream.
#[derive(Clone, Copy)]
struct IsStream;

/// Returns whether `response` is a stream.
pub(crate) fn is_stream(response: &Response) -> bool {
    response.extensions().get::<IsStream>().is_some()
}

/// Producer of encoded events for a stream.
pub(crate) trait StreamSource: Send + 'static {
    /// Waits for the next event, or returns `None` at the end of the stream. Cancel safe.
    fn next(&mut self) -> impl Future<Output = Option<Bytes>> + Send;
}

/// One client's stream of events from a source.
pub(crate) struct Subscriber<S> {
    source: S,
    opening: Option<Bytes>,
    heartbeat: Interval,
    slot: StreamSlot,
}

impl<S: StreamSource> Subscriber<S> {
    /// Creates a stream that starts with `first`. The client can reconnect with `ticket`.
    pub(crate) fn new(slot: StreamSlot, source: S, first: &Bytes, ticket: Option<&str>) -> Subscriber<S> {
        let retry_ms = rand::random_range(RETRY_MS);
        let mut heartbeat = tokio::time::interval_at(Instant::now() + HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Subscriber { source, opening: Some(opening(retry_ms, ticket, first)), heartbeat, slot }
    }

    /// Converts the stream to a `text/event-stream` response.
    pub(crate) fn into_response(self) -> Response {
        let events = stream::unfold(self, Subscriber::next).map(Ok::<_, Infallible>);
        let mut response = Response::new(Body::from_stream(events));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.extend([UNBUFFERED]);
        response.extensions_mut().insert(IsStream);
        response
    }

    async fn next(mut self) -> Option<(Bytes, Subscriber<S>)> {
        let event = match self.opening.take() {
            Some(opening) => opening,
            None => tokio::select! {
                biased;
                event = self.source.next() => event?,
                _ = self.heartbeat.tick() => return Some((HEARTBEAT, self)),
            },
        };
        self.slot.record_event();
        Some((event, self))
    }
}
