//! Encoding of server-sent events.

use bytes::Bytes;
use serde::Serialize;

/// Id of a stream's final event. A reconnecting browser sends it as `Last-Event-ID`, and the response stops
/// further reconnects.
pub(crate) const FINAL_EVENT_ID: &str = "end";

/// Encodes an event with a JSON payload. Compact JSON has no line breaks, so one `data` line is enough.
pub(super) fn event(name: &str, object: &impl Serialize) -> Bytes {
    let mut event = Vec::with_capacity(512);
    event.extend_from_slice(b"event: ");
    event.extend_from_slice(name.as_bytes());
    event.extend_from_slice(b"\ndata: ");
    let written = serde_json::to_writer(&mut event, object);
    debug_assert!(written.is_ok(), "event payloads always serialize to JSON");
    event.extend_from_slice(b"\n\n");
    event.into()
}

/// Marks `event` as the final event of its stream.
pub(super) fn final_event(event: &Bytes) -> Bytes {
    [b"id: ", FINAL_EVENT_ID.as_bytes(), b"\n", event].concat().into()
}

/// Encodes the start of a stream: the reconnect delay, the resume ticket and the first event.
pub(super) fn opening(retry_ms: u64, ticket: Option<&str>, first: &Bytes) -> Bytes {
    let ticket = ticket.map(|ticket| format!("id: {ticket}\n")).unwrap_or_default();
    let head = format!("retry: {retry_ms}\n{ticket}");
    [head.as_bytes(), first].concat().into()
}

/// SSE comment that keeps proxies and clients from timing out an idle stream.
pub(super) const HEARTBEAT: Bytes = Bytes::from_static(b":\n\n");
