//! The state that an HTTP/2 connection shares with its requests.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::Poll;
use std::time::Duration;

use axum::response::Response;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::http::server::arrival::RequestDates;
use crate::http::server::eviction::ConnectionActivity;
use crate::http::server::is_sse_response;

/// Each request holds a reference until the end of its response.
pub(crate) struct Http2ConnectionState {
    /// Lets the server evict (close) this connection while it is idle, to make room for a waiting client.
    /// Idle time counts from the start of the last request.
    activity: Arc<ConnectionActivity>,
    dates: Arc<RequestDates>,
    /// The number of turns that have started a request.
    busy_turn_count: AtomicU64,
    pub(super) response_count: AtomicU64,
    close_signal: Notify,
    is_going_away: AtomicBool,
    /// Each open server-sent event stream holds a reference.
    sse_stream_refs: Arc<()>,
    /// A stream is reset if its client does not read the response for this long.
    pub(super) stall_timeout: Duration,
    pub(super) stalled_count: Counter,
}

impl Http2ConnectionState {
    pub(crate) fn new(
        activity: Arc<ConnectionActivity>,
        dates: Arc<RequestDates>,
        stall_timeout: Duration,
        stalled_count: Counter,
    ) -> Arc<Http2ConnectionState> {
        activity.set_idle(Instant::now());
        Arc::new(Http2ConnectionState {
            activity,
            dates,
            busy_turn_count: AtomicU64::new(0),
            response_count: AtomicU64::new(0),
            close_signal: Notify::new(),
            is_going_away: AtomicBool::new(false),
            sse_stream_refs: Arc::default(),
            stall_timeout,
            stalled_count,
        })
    }

    /// Records that a turn has read requests, and returns their date.
    pub(super) fn start_requests(&self) -> u64 {
        self.busy_turn_count.fetch_add(1, Relaxed);
        self.activity.set_idle(Instant::now());
        self.dates.date_request()
    }

    /// For an event stream, returns a reference that must be held while the stream is open.
    pub(super) fn record_response(&self, response: &Response) -> Option<Arc<()>> {
        self.dates.record_response();
        self.activity.record_response(response);

        // The server may ask to close this connection to make room for a waiting client. Do so only if no
        // event stream is open, because such a stream would keep the connection alive after `GOAWAY`.
        if Arc::strong_count(&self.sse_stream_refs) == 1 && self.activity.try_claim_close_request(response) {
            self.close();
        }
        is_sse_response(response).then(|| Arc::clone(&self.sse_stream_refs))
    }

    /// Returns between one and two `period`s after the last request.
    pub(super) async fn wait_for_period_without_requests(&self, period: Duration) {
        loop {
            let count = self.busy_turn_count.load(Relaxed);
            sleep(period).await;
            if self.busy_turn_count.load(Relaxed) == count {
                return;
            }
        }
    }

    /// Returns after a `period` without requests that starts and ends without an open event stream.
    pub(crate) async fn wait_until_idle(&self, period: Duration) {
        let has_stream = || Arc::strong_count(&self.sse_stream_refs) > 1;
        loop {
            let had_stream = has_stream();
            self.wait_for_period_without_requests(period).await;
            if !had_stream && !has_stream() {
                return;
            }
        }
    }

    /// Makes the connection's next turn send `GOAWAY`.
    pub(crate) fn go_away(&self) {
        self.is_going_away.store(true, Relaxed);
    }

    pub(super) fn is_going_away(&self) -> bool {
        self.is_going_away.load(Relaxed)
    }

    /// Waits until a connection that is going away has had no request in progress for at least `stall_timeout`. A client
    /// can shrink its window after h2 has taken a response's last data, which then keeps the connection open.
    pub(crate) async fn wait_for_stalled_shutdown(self: &Arc<Self>) {
        let mut was_finished = false;
        loop {
            sleep(self.stall_timeout).await;

            let is_finished = self.is_going_away() && Arc::strong_count(self) == 1;
            if was_finished && is_finished {
                return;
            }
            was_finished = is_finished;
        }
    }

    /// Asks the connection's task for a graceful shutdown.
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
