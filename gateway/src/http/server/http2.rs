//! HTTP/2 connections: their settings, and the state that a connection shares with its requests.

use std::cell::RefCell;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::DATE;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use jiff::fmt::rfc2822::DateTimePrinter;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::eviction::ConnectionActivity;
use super::unread_responses::UnreadResponses;
use super::{ConnectionConfig, is_sse_response};

/// Maximum concurrent requests per connection. Browsers use at most 100.
const CONCURRENT_STREAMS_MAX: u32 = 128;
/// Flow-control window for a request's body.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// A batch that waits its turn leaves its body unread. With a smaller window, such batches would stall the
/// connection's other requests, including the batch that they wait for.
const CONNECTION_WINDOW_BYTES: u32 = CONCURRENT_STREAMS_MAX * STREAM_WINDOW_BYTES;
/// Maximum buffered bytes per response.
const SEND_BUFFER_BYTES: usize = 64 * 1024;
/// Longer than the time between two polls of a sale page.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(75);

/// A socket with or without TLS. It is a trait object, so that HTTP/2 is compiled once.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Each request gets a task. hyper ends that task when its stream is reset, or its connection is dropped.
pub(crate) fn connection_builder(config: &ConnectionConfig) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(CONCURRENT_STREAMS_MAX)
        .max_header_list_size(u32::try_from(config.header_bytes_max).unwrap_or(u32::MAX))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        // Pings detect a dead client even while requests are in flight.
        .keep_alive_interval(config.idle_timeout.min(PING_INTERVAL_MAX));
    builder
}

/// The state that a connection shares with its requests. Each request and each server-sent event stream holds
/// a reference while it is in progress.
pub(crate) struct Http2ConnectionState {
    /// Lets the server evict (close) this connection while it is idle, to make room for a waiting client.
    /// Idle time counts from the start of the last request.
    activity: Arc<ConnectionActivity>,
    close_signal: Notify,
    /// Each open server-sent event stream holds a reference.
    sse_stream_refs: Arc<()>,
    pub(crate) unread_responses: Arc<UnreadResponses>,
}

impl Http2ConnectionState {
    pub(crate) fn new(activity: Arc<ConnectionActivity>) -> Arc<Http2ConnectionState> {
        activity.set_idle(Instant::now());
        Arc::new(Http2ConnectionState {
            activity,
            close_signal: Notify::new(),
            sse_stream_refs: Arc::default(),
            unread_responses: Arc::default(),
        })
    }

    pub(crate) fn start_request(self: &Arc<Self>) -> Arc<Http2ConnectionState> {
        self.activity.set_idle(Instant::now());
        Arc::clone(self)
    }

    pub(crate) fn finish_request(self: Arc<Self>, mut response: Response) -> Response {
        keep_out_of_header_table(response.headers_mut());
        self.activity.record_response(&response);
        // The server may ask to close this connection to make room for a waiting client. Do so only if no
        // event stream is open, because such a stream would keep the connection alive after `GOAWAY`.
        if Arc::strong_count(&self.sse_stream_refs) == 1 && self.activity.try_claim_close_request(&response) {
            self.close();
        }
        if !is_sse_response(&response) {
            return self.unread_responses.track(response);
        }
        let sse_stream_ref = Arc::clone(&self.sse_stream_refs);
        response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                let _in_progress = (&self, &sse_stream_ref);
                frame
            }))
        })
    }

    /// Starts a graceful shutdown of the connection.
    pub(crate) fn close(&self) {
        self.close_signal.notify_one();
    }

    pub(crate) async fn wait_for_close(&self) {
        self.close_signal.notified().await;
    }

    /// Waits until the connection is evicted while it has no request or event stream in progress.
    pub(crate) fn wait_for_eviction(self: &Arc<Self>) -> impl Future<Output = ()> + Unpin {
        // This poll needs no waker: the code that marks a connection for eviction wakes the connection's
        // task.
        poll_fn(|_| {
            if self.activity.is_marked_for_eviction() {
                if Arc::strong_count(self) == 1 {
                    return Poll::Ready(());
                }
                self.activity.set_idle(Instant::now());
            }
            Poll::Pending
        })
    }
}

/// Marks the headers that differ in every response. They would otherwise fill the connection's HPACK table, which
/// takes memory until the connection closes.
fn keep_out_of_header_table(headers: &mut HeaderMap) {
    // hyper would add an unmarked date.
    headers.entry(DATE).or_insert_with(current_date);
    for (name, value) in headers {
        if matches!(name.as_str(), "date" | "ratelimit" | "x-request-id") {
            value.set_sensitive(true);
        }
    }
}

fn current_date() -> HeaderValue {
    thread_local! {
        static LATEST: RefCell<(i64, HeaderValue)> = const { RefCell::new((i64::MIN, HeaderValue::from_static(""))) };
    }

    let now = jiff::Timestamp::now();
    LATEST.with_borrow_mut(|(second, date)| {
        if *second != now.as_second()
            && let Ok(Ok(new)) =
                DateTimePrinter::new().timestamp_to_rfc9110_string(&now).map(HeaderValue::try_from)
        {
            *second = now.as_second();
            *date = new;
        }
        date.clone()
    })
}
