//! A single server-sent event (SSE) response: encoded events interleaved with heartbeats.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderName, HeaderValue, header};
use axum::response::Response;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use serde::Serialize;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::stream_limit::StreamSlot;
use crate::handler::context::HandlerContext;
use crate::http::identity::Credential;
use crate::http::server::StreamMarker;

/// Id of a stream's final event. If a browser reconnects with this `Last-Event-ID`, the server tells it to
/// stop reconnecting.
pub(crate) const FINAL_EVENT_ID: &str = "end";
/// SSE comment that keeps proxies and clients from timing out an idle stream.
const HEARTBEAT: Bytes = Bytes::from_static(b":\n\n");
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// Range of the browser's reconnect delay. Each stream gets a random delay, so that the clients of a stopping
/// node do not all reconnect together.
const RECONNECT_DELAY_MS: std::ops::Range<u64> = 500..4_500;
/// Disables response buffering in nginx.
const NO_BUFFERING_HEADER: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));

/// Producer of encoded events for a stream.
pub(crate) trait SseSource: Send + 'static {
    /// Waits for the next event, or returns `None` at the end of the stream. Cancel safe.
    fn next(&mut self) -> impl Future<Output = Option<Bytes>> + Send;
}

/// One client's stream of events from a source.
pub(crate) struct SseSubscriber<S> {
    source: S,
    first_chunk: Option<Bytes>,
    heartbeat_timer: Interval,
    slot: StreamSlot,
    authority: Option<(HandlerContext, Credential)>,
}

impl<S: SseSource> SseSubscriber<S> {
    /// Creates a stream that starts with `first_event`. `ticket` is a signed token that authorizes reopening
    /// the stream. It is sent as the event id, so that the browser presents it when it reconnects.
    pub(crate) fn new(
        slot: StreamSlot,
        source: S,
        first_event: &Bytes,
        ticket: Option<&str>,
    ) -> SseSubscriber<S> {
        let retry_ms = rand::random_range(RECONNECT_DELAY_MS);
        let mut heartbeat_timer =
            tokio::time::interval_at(Instant::now() + HEARTBEAT_INTERVAL, HEARTBEAT_INTERVAL);
        heartbeat_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        SseSubscriber {
            source,
            first_chunk: Some(encode_first_chunk(retry_ms, ticket, first_event)),
            heartbeat_timer,
            slot,
            authority: None,
        }
    }

    /// Ends the stream, in place of its next event or heartbeat, once `credential` is revoked.
    pub(crate) fn until_revoked(self, context: &HandlerContext, credential: Credential) -> SseSubscriber<S> {
        SseSubscriber { authority: Some((context.clone(), credential)), ..self }
    }

    fn is_revoked(&self) -> bool {
        self.authority
            .as_ref()
            .is_some_and(|(context, credential)| context.authenticator.is_revoked(*credential))
    }

    /// Converts the stream to a `text/event-stream` response.
    pub(crate) fn into_response(self) -> Response {
        let events = stream::unfold(self, SseSubscriber::next).map(Ok::<_, Infallible>);
        let mut response = Response::new(Body::from_stream(events));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.extend([NO_BUFFERING_HEADER]);
        response.extensions_mut().insert(StreamMarker);
        response
    }

    async fn next(mut self) -> Option<(Bytes, SseSubscriber<S>)> {
        let event = match self.first_chunk.take() {
            Some(first_chunk) => first_chunk,
            None => tokio::select! {
                biased;
                event = self.source.next() => event?,
                _ = self.heartbeat_timer.tick() => return (!self.is_revoked()).then_some((HEARTBEAT, self)),
            },
        };
        if self.is_revoked() {
            return None;
        }
        self.slot.record_event();
        Some((event, self))
    }
}

/// Encodes an event with a JSON payload. Compact JSON has no line breaks, so one `data` line is enough.
pub(crate) fn encode_event(name: &str, object: &impl Serialize) -> Bytes {
    let mut event = Vec::with_capacity(512);
    event.extend_from_slice(b"event: ");
    event.extend_from_slice(name.as_bytes());
    event.extend_from_slice(b"\ndata: ");
    let write_result = serde_json::to_writer(&mut event, object);
    debug_assert!(write_result.is_ok(), "event payloads always serialize to JSON");
    event.extend_from_slice(b"\n\n");
    event.into()
}

/// Like [`encode_event`], for a payload that is already compact JSON.
pub(super) fn encode_event_from_json(name: &str, json: &[u8]) -> Bytes {
    [b"event: ", name.as_bytes(), b"\ndata: ", json, b"\n\n"].concat().into()
}

pub(crate) fn mark_as_final_event(event: &Bytes) -> Bytes {
    [b"id: ", FINAL_EVENT_ID.as_bytes(), b"\n", event].concat().into()
}

/// Encodes the start of a stream: the reconnect delay, `ticket` as the event id, and the first event.
fn encode_first_chunk(retry_ms: u64, ticket: Option<&str>, first_event: &Bytes) -> Bytes {
    let ticket = ticket.map(|ticket| format!("id: {ticket}\n")).unwrap_or_default();
    let head = format!("retry: {retry_ms}\n{ticket}");
    [head.as_bytes(), first_event].concat().into()
}
