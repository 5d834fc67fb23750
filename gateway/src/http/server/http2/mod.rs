//! Serves an HTTP/2 connection with the `h2` crate.
//!
//! hyper would give each request a task. Here the busiest requests run in the connection's own task, which works in
//! *turns*. A turn writes all responses that are ready at once, and then reads and starts all requests that have arrived.
//!
//! h2 closes a connection that exceeds one of its limits against floods. A trusted proxy's connection carries many
//! visitors, so it gets none of the limits that a single visitor can reach.

mod exchange;
mod header_block;
mod proxy_input;
mod socket;
mod state;

use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use axum::http::{Request, Response, StatusCode};
use bytes::Bytes;
pub(crate) use exchange::{Http2Body, Responder};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use h2::server::{Builder, Connection, SendResponse};
use h2::{Ping, PingPong, Reason, RecvStream};
use proxy_input::ProxyInput;
pub(crate) use socket::Stream;
use socket::{ReadAllowance, Socket};
pub(crate) use state::Http2ConnectionState;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use super::ConnectionConfig;
use crate::http::self_wake_filter::{MutingWaker, when_woken};

/// Maximum concurrent requests per connection. Browsers use at most 100.
const STREAMS_MAX: u32 = 128;
/// A proxy that connects during a sale sends its whole backlog before it has read this node's limit.
const TRUSTED_STREAMS_MAX: u32 = 1_024;
/// How many times a client may cancel all of its streams while this node lags. More is a flood.
const CANCELLATION_ROUNDS_MAX: u32 = 8;
/// h2 limits the streams that are reset before it has handed them out, so it must hand them out before it reads more
/// than this. A request and its reset take at least 25 bytes.
const UNACCEPTED_BYTES_MAX: usize = 128 * 1024;
const _: () = assert!(UNACCEPTED_BYTES_MAX / 25 < (TRUSTED_STREAMS_MAX * CANCELLATION_ROUNDS_MAX) as usize);
/// h2 closes the connection if headers are much larger than its limit, so a trusted proxy gets one above what proxies
/// pass on. The real limit is then checked here.
const TRUSTED_HEADER_BYTES_MAX: usize = 256 * 1024;
/// What RFC 9113 adds to the size of each header.
const HEADER_OVERHEAD_BYTES: usize = 32;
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
    #[error("the client did not read its last responses")]
    StalledShutdown,
    #[error("the client cancelled too many requests")]
    TooManyCancellations,
}

impl Error {
    /// Returns whether the client stopped reading. The socket times out by `TCP_USER_TIMEOUT`.
    pub(crate) fn is_timeout(&self) -> bool {
        match self {
            Error::Protocol(error) => error.get_io().is_some_and(|error| error.kind() == ErrorKind::TimedOut),
            Error::PingTimeout | Error::StalledShutdown => true,
            Error::TooManyCancellations => false,
        }
    }

    /// Returns the label of the metric, if this node closed the connection because of what the client sent.
    pub(crate) fn violation(&self) -> Option<&'static str> {
        match self {
            Error::Protocol(error) if error.is_library() => {
                Some(if error.reason() == Some(Reason::ENHANCE_YOUR_CALM) {
                    "flood"
                } else {
                    "protocol_error"
                })
            }
            Error::Protocol(_) | Error::PingTimeout | Error::StalledShutdown => None,
            Error::TooManyCancellations => Some("flood"),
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
    is_trusted: bool,
    state: &Arc<Http2ConnectionState>,
    mut start: impl FnMut(Request<RecvStream>, u64, Responder) -> Option<RequestFuture>,
) -> Result<(), Error> {
    let stream = if is_trusted { Box::new(ProxyInput::new(stream)) } else { stream };
    let read_allowance = ReadAllowance::unlimited();
    let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    // Boxed, because a future keeps room for whatever it has ever held.
    let handshake =
        Box::pin(builder(config, is_trusted).handshake(Socket::new(stream, read_allowance.clone())));

    let mut driver = Driver {
        h2: Box::new(handshake.await?),
        h2_waker: MutingWaker::new(task.clone()),
        requests: FuturesUnordered::new(),
        requests_waker: MutingWaker::new(task),
        read_allowance,
        limit: if is_trusted {
            Limit::HeaderBytes(config.header_bytes_max)
        } else {
            Limit::Cancellations { debt: 0 }
        },
    };

    let pings = driver.h2.ping_pong().expect("it is taken only here");
    let silence = pin!(wait_for_silence(pings, state, config.idle_timeout.min(PING_INTERVAL_MAX)));
    let result = tokio::select! {
        biased;
        result = poll_fn(|_| driver.take_turn(state, &mut start)) => result.map_err(Error::from),
        () = when_woken(silence) => Err(Error::PingTimeout),
    };

    if driver.limit.is_flooded() { Err(Error::TooManyCancellations) } else { result }
}

fn builder(config: &ConnectionConfig, is_trusted: bool) -> Builder {
    let mut builder = Builder::new();
    let mut streams_max = STREAMS_MAX;
    let mut header_bytes_max = config.header_bytes_max;

    if is_trusted {
        streams_max = TRUSTED_STREAMS_MAX;
        header_bytes_max = header_bytes_max.max(TRUSTED_HEADER_BYTES_MAX);
        // The first counts malformed and refused requests for the connection's whole life. The second counts small
        // frames of bodies, and never forgets those that arrive after their response. `ProxyInput` leaves few of them.
        builder.max_local_error_reset_streams(None).data_frame_budget(usize::MAX);
    }

    builder
        .max_concurrent_streams(streams_max)
        .max_pending_accept_reset_streams((streams_max * CANCELLATION_ROUNDS_MAX) as usize)
        .max_header_list_size(u32::try_from(header_bytes_max).unwrap_or(u32::MAX))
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
    read_allowance: ReadAllowance,
    limit: Limit,
}

/// The limit that this node checks in place of h2.
enum Limit {
    /// For strangers. Each stream that is reset before it starts adds one to the debt, and each other stream takes one
    /// away. h2 limits such streams only within one read, which would miss a flood that this node keeps up with.
    Cancellations { debt: u32 },
    /// For trusted proxies.
    HeaderBytes(usize),
}

impl Limit {
    fn is_flooded(&self) -> bool {
        matches!(*self, Limit::Cancellations { debt } if debt > STREAMS_MAX * CANCELLATION_ROUNDS_MAX)
    }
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
        let mut may_have_input = true;
        while may_have_input {
            self.read_allowance.set(UNACCEPTED_BYTES_MAX);
            let mut polled = self.h2.poll_accept(&mut self.h2_waker.context());
            may_have_input = self.read_allowance.get() == 0;

            // h2 tries to read and flush the socket again for each request that it hands out.
            self.read_allowance.set(0);
            while let Poll::Ready(accepted) = polled {
                let Some((request, mut response)) = accepted.transpose()? else { return Poll::Ready(Ok(())) };

                if self.admit(&request, &mut response) {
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
                polled = self.h2.poll_accept(&mut self.h2_waker.context());
            }
        }

        if accepted_count > 0 {
            run_requests(&mut self.requests, &self.requests_waker);
        }
        Poll::Pending
    }

    /// Returns whether to start a request. Otherwise its stream has ended.
    fn admit(&mut self, request: &Request<RecvStream>, response: &mut SendResponse<Bytes>) -> bool {
        if self.limit.is_flooded() {
            return false;
        }

        let is_cancelled = response.poll_reset(&mut Context::from_waker(Waker::noop())).is_ready();
        match &mut self.limit {
            Limit::Cancellations { debt } if is_cancelled => *debt += 1,
            Limit::Cancellations { debt } => *debt = debt.saturating_sub(1),
            Limit::HeaderBytes(bytes_max) if header_bytes(request) >= *bytes_max => {
                let mut refusal = Response::new(());
                *refusal.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                // It fails only if the stream was reset.
                let _sent = response.send_response(refusal, true);
                return false;
            }
            Limit::HeaderBytes(_) => {}
        }

        if self.limit.is_flooded() {
            self.h2.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
        }
        !is_cancelled
    }
}

fn header_bytes(request: &Request<RecvStream>) -> usize {
    let uri = request.uri();
    let pseudo_bytes = request.method().as_str().len()
        + uri.authority().map_or(0, |authority| authority.as_str().len())
        + uri.path_and_query().map_or(0, |path| path.as_str().len());

    let sizes = request.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
    sizes.fold(pseudo_bytes, |sum, bytes| sum + bytes + HEADER_OVERHEAD_BYTES)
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
