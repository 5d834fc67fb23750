//! Serves an HTTP/2 connection with the `h2` crate.
//!
//! hyper would give each request a task. Here the busiest requests run in the connection's own task, which works in
//! *turns*. A turn writes all responses that are ready at once, and then reads and starts all requests that have arrived.

mod exchange;
mod socket;
mod state;

use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use axum::http::Request;
use bytes::Bytes;
pub(crate) use exchange::{Http2Body, Responder};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use h2::server::{Builder, Connection};
use h2::{Ping, PingPong, Reason, RecvStream};
pub(crate) use socket::Stream;
use socket::{ReadPause, Socket};
pub(crate) use state::Http2ConnectionState;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use super::ConnectionConfig;
use crate::http::self_wake_filter::{MutingWaker, when_woken};

/// Maximum concurrent requests per connection. Browsers use at most 100.
pub(crate) const STREAMS_MAX: u32 = 128;
/// A proxy that connects during a sale sends its whole backlog before it has read this node's limit.
pub(crate) const TRUSTED_STREAMS_MAX: u32 = 1_024;
/// How many times a client may cancel all of its streams while this node lags. More is a flood.
const CANCELLATION_ROUNDS_MAX: u32 = 8;
/// A long read starts its requests in groups, while they are still in the CPU cache.
const UNSTARTED_REQUESTS_MAX: usize = 16;
/// Flow-control window for a request's body.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// Maximum buffered bytes per response.
const SEND_BUFFER_BYTES: usize = 64 * 1024;
/// Longer than the time between two polls of a sale page.
const PING_INTERVAL_MAX: Duration = Duration::from_secs(75);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Protocol(#[from] h2::Error),
    #[error("the client did not answer a ping")]
    PingTimeout,
}

impl Error {
    /// Returns whether the client stopped reading. The socket times out by `TCP_USER_TIMEOUT`.
    pub(crate) fn is_timeout(&self) -> bool {
        match self {
            Error::Protocol(error) => error.get_io().is_some_and(|error| error.kind() == ErrorKind::TimedOut),
            Error::PingTimeout => true,
        }
    }
}

/// The whole handling of a request, up to the end of its response.
pub(crate) type RequestFuture = BoxFuture<'static, ()>;

/// Serves the connection until it closes.
///
/// `start` gets each request with its date. It either spawns a task, or returns a future for this task to run. Such a
/// future must do little work between two waits, because nothing makes it yield.
pub(crate) async fn serve(
    stream: Box<dyn Stream>,
    config: &ConnectionConfig,
    streams_max: u32,
    state: &Arc<Http2ConnectionState>,
    mut start: impl FnMut(Request<RecvStream>, u64, Responder) -> Option<RequestFuture>,
) -> Result<(), Error> {
    let read_pause = ReadPause::default();
    let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    // Boxed, because a future keeps room for whatever it has ever held.
    let handshake = Box::pin(builder(config, streams_max).handshake(Socket::new(stream, read_pause.clone())));

    let mut driver = Driver {
        h2: Box::new(handshake.await?),
        h2_waker: MutingWaker::new(task.clone()),
        requests: FuturesUnordered::new(),
        requests_waker: MutingWaker::new(task),
        read_pause,
        cancellation_debt: 0,
        cancellation_debt_max: streams_max * CANCELLATION_ROUNDS_MAX,
    };

    let pings = driver.h2.ping_pong().expect("it is taken only here");
    let silence = pin!(wait_for_silence(pings, state, config.idle_timeout.min(PING_INTERVAL_MAX)));
    tokio::select! {
        biased;
        result = poll_fn(|_| driver.take_turn(state, &mut start)) => Ok(result?),
        () = when_woken(silence) => Err(Error::PingTimeout),
    }
}

fn builder(config: &ConnectionConfig, streams_max: u32) -> Builder {
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(streams_max)
        .max_pending_accept_reset_streams((streams_max * CANCELLATION_ROUNDS_MAX) as usize)
        .max_header_list_size(u32::try_from(config.header_bytes_max).unwrap_or(u32::MAX))
        .initial_window_size(STREAM_WINDOW_BYTES)
        // A batch that waits its turn leaves its body unread. With a smaller window, such batches would stall the
        // connection's other requests, including the batch that they wait for.
        .initial_connection_window_size(streams_max * STREAM_WINDOW_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES);
    builder
}

/// Detects a dead client, even while it has streams open.
async fn wait_for_silence(mut pings: PingPong, state: &Http2ConnectionState, interval: Duration) {
    loop {
        state.wait_for_period_without_requests(interval).await;
        if Box::pin(timeout(PING_TIMEOUT, pings.ping(Ping::opaque()))).await.is_err() {
            return;
        }
    }
}

struct Driver {
    h2: Box<Connection<Socket, Bytes>>,
    h2_waker: MutingWaker,
    requests: FuturesUnordered<RequestFuture>,
    requests_waker: MutingWaker,
    read_pause: ReadPause,
    /// Each stream that is reset before it starts adds one, and each other stream takes one away. h2 limits such streams
    /// only within one read, which would miss a flood that this node keeps up with.
    cancellation_debt: u32,
    cancellation_debt_max: u32,
}

impl Driver {
    fn take_turn(
        &mut self,
        state: &Arc<Http2ConnectionState>,
        start: &mut impl FnMut(Request<RecvStream>, u64, Responder) -> Option<RequestFuture>,
    ) -> Poll<Result<(), h2::Error>> {
        // Each response asks h2 for a poll, which follows anyway.
        self.h2_waker.while_muted(|| run_requests(&mut self.requests, &self.requests_waker));
        if state.is_going_away() {
            self.h2.graceful_shutdown();
        }

        // Every turn must read the socket and accept all that it has read, or a request would get a later turn's date.
        let mut date_us = None;
        let mut accepted_count = 0_usize;
        self.read_pause.set(false);
        while let Poll::Ready(accepted) = self.h2.poll_accept(&mut self.h2_waker.context()) {
            let Some((request, mut response)) = accepted.transpose()? else { return Poll::Ready(Ok(())) };
            self.read_pause.set(true);

            if response.poll_reset(&mut Context::from_waker(Waker::noop())).is_ready() {
                self.cancellation_debt += 1;
                if self.cancellation_debt == self.cancellation_debt_max + 1 {
                    tracing::warn!(
                        "closing an HTTP/2 connection that cancels too many requests; see docs/operate/edge.md#http2"
                    );
                    self.h2.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
                }
                continue;
            }
            self.cancellation_debt = self.cancellation_debt.saturating_sub(1);

            let date_us = *date_us.get_or_insert_with(|| state.start_requests());
            let responder = Responder::new(response, request.method(), Arc::clone(state));
            if let Some(future) = start(request, date_us, responder) {
                self.requests.push(future);
                accepted_count += 1;
                if accepted_count.is_multiple_of(UNSTARTED_REQUESTS_MAX) {
                    run_requests(&mut self.requests, &self.requests_waker);
                }
            }
        }

        if accepted_count > 0 {
            run_requests(&mut self.requests, &self.requests_waker);
        }
        Poll::Pending
    }
}

/// Polls the requests that are new or were woken.
fn run_requests(requests: &mut FuturesUnordered<RequestFuture>, waker: &MutingWaker) {
    if requests.is_empty() {
        return;
    }

    // The requests must not use up the task's budget in tokio, because the socket would then refuse their responses.
    let mut running = unconstrained(poll_fn(|context| {
        while let Poll::Ready(Some(())) = requests.poll_next_unpin(context) {}
        Poll::<()>::Pending
    }));

    // The set wakes its task whenever it has polled all of its futures. A second poll is cheaper than another turn.
    let _pending = waker.while_muted(|| running.poll_unpin(&mut waker.context()));
    let _pending = running.poll_unpin(&mut waker.context());
}
