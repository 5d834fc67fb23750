//! Lifecycle of a single client connection.

use std::convert::Infallible;
use std::error::Error;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::http::header::CONNECTION;
use axum::http::{HeaderMap, HeaderValue, Uri};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select};
use h2::RecvStream;
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prometheus_client::metrics::gauge::Gauge;
use telemetry::log_limiter::LogLimiter;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;

use super::App;
use super::fast_path::has_fast_route;
use crate::access::polls::is_polled_path;
use crate::handler::download::is_export_path;
use crate::http::identity::unverified_bearer_token;
use crate::http::limits::ClientPermit;
use crate::http::self_wake_filter;
use crate::http::self_wake_filter::when_woken;
use crate::http::server::arrival::{DatedStream, REQUEST_DATE_US, RequestDates, Watermark};
use crate::http::server::connection_slots::AcceptedClient;
use crate::http::server::disconnect::{DisconnectDetector, StreamingFlag};
use crate::http::server::eviction::ConnectionActivity;
use crate::http::server::http2::{self, Http2Body, Http2ConnectionState, RequestFuture, Responder};
use crate::http::server::poll_budget::{PollBudget, within_budget};
use crate::http::server::request_head_timer::RequestHeadTimer;
use crate::http::server::split_body::SplitBody;
use crate::http::server::tls::{HttpsAcceptor, is_http2};
use crate::http::server::{http1, is_sse_response};
use crate::products::imports::IMPORT_PREVIEW_PATH;
use crate::storefront::photos::IMAGES_PATH;

/// At shutdown, the time that an unused connection gets to send its first request. Clients open connections
/// in advance, and such connections would otherwise delay shutdown until the drain deadline.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);
/// Anyone can have a connection closed, so such lines must not fill the log.
const STRANGER_LOG_INTERVAL: Duration = Duration::from_secs(10);

const CONNECTION_CLOSE: HeaderValue = HeaderValue::from_static("close");

/// Serves a connection until it closes. Once `stop` is cancelled, serves only until the in-flight requests
/// complete. The connection counts against its client's connection limit for that whole time.
pub(super) async fn run(
    client: AcceptedClient,
    watermark: Watermark,
    poll_budget: Option<Arc<PollBudget>>,
    activity: Arc<ConnectionActivity>,
    app: App,
    stop: CancellationToken,
) {
    let _open_connection_guard = OpenConnectionGuard::new(&app.metrics().open_connections);
    activity.register_task().await;
    let AcceptedClient { stream, peer_ip, permit: connection_limit_permit, connected_at_us } = client;
    let dates = Arc::new(RequestDates::new(watermark, connected_at_us));
    let stream = DatedStream { tcp: stream, dates: Arc::clone(&dates), unread: Bytes::new() };
    let connection = Connection {
        peer: peer_ip,
        dates,
        connection_limit_permit,
        activity,
        app,
        stop,
        has_received_request: AtomicBool::new(false),
    };

    // The budget is inside the tracking, so that a request's date includes the wait for it.
    let budget = poll_budget.as_deref();
    let input = &connection.dates.input;
    match &connection.app.connection_config().tls {
        None => {
            let serving = pin!(connection.serve_plain(stream));
            input.track(pin!(within_budget(budget, serving))).await;
        }
        Some(tls) => {
            // Boxed, so that the future of a plaintext connection does not include the TLS state.
            let mut serving = Box::pin(connection.serve_tls(stream, tls));
            input.track(pin!(within_budget(budget, serving.as_mut()))).await;
        }
    }

    if connection.activity.was_evicted() {
        connection.app.metrics().connections_evicted.inc();
    }
    if !connection.has_received_request.load(Ordering::Relaxed) {
        connection.app.record_unused_connection(connection.peer);
    }
}

struct Connection {
    peer: IpAddr,
    dates: Arc<RequestDates>,
    connection_limit_permit: ClientPermit,
    activity: Arc<ConnectionActivity>,
    app: App,
    stop: CancellationToken,
    has_received_request: AtomicBool,
}

impl Connection {
    async fn serve_plain(&self, stream: DatedStream) {
        let streaming = StreamingFlag::default();
        let io = DisconnectDetector::new(stream, streaming.clone());
        let Some((io, unread)) = self.serve_http1(io, AsFd::as_fd, &streaming).await else { return };

        self.dates.record_http1_idle();
        self.dates.record_handshake();
        Box::pin(self.serve_http2(Box::new(DatedStream { unread, ..io.into_inner() }))).await;
    }

    async fn serve_tls(&self, stream: DatedStream, tls: &HttpsAcceptor) {
        // Boxed, as are the stream and the connection, because a future keeps room for whatever it has ever held.
        let accepting = Box::pin(tls.accept(stream, self.app.connection_config().header_read_timeout));
        let handshake = tokio::select! {
            handshake = accepting => handshake,
            () = wait_for_stop_and_grace_period(&self.stop) => return,
        };
        self.dates.record_handshake();
        match handshake {
            Ok(stream) if is_http2(&stream) => self.serve_http2(stream).await,
            Ok(stream) => {
                let streaming = StreamingFlag::default();
                let io = DisconnectDetector::new(stream, streaming.clone());
                self.serve_http1(io, |io| io.get_ref().get_ref().0.as_fd(), &streaming).await;
            }
            Err(error) => {
                self.app.metrics().record_handshake_failure(error.reason());
                tracing::debug!(%error, "TLS handshake failed");
            }
        }
    }

    /// Serves HTTP/1.1. Sets `streaming` while the response is an SSE stream.
    ///
    /// If the client starts with the preface of HTTP/2 instead, returns `io` and what was read from it.
    async fn serve_http1<S: AsyncRead + AsyncWrite + Unpin + 'static>(
        &self,
        io: S,
        socket_of: fn(&S) -> BorrowedFd<'_>,
        streaming: &StreamingFlag,
    ) -> Option<(S, Bytes)> {
        let service = service_fn(|request: Request<Incoming>| {
            self.has_received_request.store(true, Ordering::Relaxed);
            self.activity.set_busy();
            streaming.set(
                matches!(request.uri().path(), IMPORT_PREVIEW_PATH | IMAGES_PATH)
                    || is_export_path(request.uri().path()),
            );
            let is_last_request = self.should_close_after(request.uri());
            let date_us = self.dates.date_request();
            let (head, body) = request.into_parts();

            // Boxed, because hyper reserves space for this future for the lifetime of the connection, and
            // most connections are idle or streaming. Allocating first saves a copy of the whole future.
            let future = Box::write(Box::new_uninit(), async move {
                if let Some(fetch) = fetch_missing_jwt_key(&self.app, &head.headers) {
                    fetch.await;
                }
                let responding = pin!(self.app.respond(Some(self.peer), true, head, body));
                let mut response = REQUEST_DATE_US.scope(date_us, responding).await;
                streaming.set(is_sse_response(&response));
                self.activity.record_response(&response);
                self.dates.record_response();
                if is_last_request || self.activity.try_claim_close_request(&response) {
                    response.headers_mut().insert(CONNECTION, CONNECTION_CLOSE);
                }
                Ok::<_, Infallible>(response.map(SplitBody::new))
            });
            BoxFuture::from(future as Box<dyn Future<Output = _> + Send>)
        });

        let config = self.app.connection_config();
        let timer = RequestHeadTimer::start(config, Arc::clone(&self.activity), Arc::clone(&self.dates));
        let io = TokioIo::new(timer.wrap_stream(io, socket_of));
        let mut connection = Box::pin(http1::connection_builder(config, timer).serve_connection(io, service));
        let driving = self_wake_filter::wrap_connection(
            self.drive(connection.as_mut(), pending(), |it| it.graceful_shutdown()),
        );
        let error = driving.await.err()?;
        if !error.is_parse_version_h2() {
            self.record_error(&error, timeout_phase(&error));
            return None;
        }

        (!self.has_received_request.load(Ordering::Relaxed)).then(|| {
            let parts = Pin::into_inner(connection).into_parts();
            (parts.io.into_inner().into_inner(), parts.read_buf)
        })
    }

    /// Serves HTTP/2.
    ///
    /// The connection shuts down gracefully in three cases: its first request does not arrive within the
    /// header read timeout, no request arrives during a whole idle timeout period, or it is evicted to make
    /// room for a new client.
    async fn serve_http2(&self, stream: Box<dyn http2::Stream>) {
        let config = self.app.connection_config();
        let is_trusted = self.app.context().limiter.is_trusted_proxy(self.peer);

        let connection_state = Http2ConnectionState::new(
            Arc::clone(&self.activity),
            Arc::clone(&self.dates),
            config.stalled_response_timeout,
            self.app.metrics().slow_clients("answer"),
        );
        let start = |request: Request<RecvStream>, date_us, responder| {
            self.has_received_request.store(true, Ordering::Relaxed);
            if self.should_close_after(request.uri()) {
                connection_state.close();
            }
            self.start_http2_request(request, date_us, responder)
        };
        let mut connection = Box::pin(http2::serve(stream, config, is_trusted, &connection_state, start));

        let idle_timeout = async {
            tokio::time::sleep(config.header_read_timeout.min(config.idle_timeout)).await;
            if self.has_received_request.load(Ordering::Relaxed) {
                connection_state.wait_until_idle(config.idle_timeout).await;
            }
            self.record_request_timeout();
        };
        let closing = pin!(async {
            tokio::select! {
                () = idle_timeout => {}
                () = connection_state.wait_for_close() => {}
            }
        });
        let should_close = select(when_woken(closing), connection_state.wait_for_eviction()).map(drop);
        let stall = pin!(connection_state.wait_for_stalled_shutdown());

        let result = tokio::select! {
            biased;
            () = when_woken(stall) => Err(http2::Error::StalledShutdown),
            result = self.drive(connection.as_mut(), should_close, |_| connection_state.go_away()) => result,
        };

        if let Err(error) = result {
            self.record_http2_error(&error, is_trusted);
        }
    }

    fn record_http2_error(&self, error: &http2::Error, is_trusted: bool) {
        static STRANGER_LOG: LazyLock<LogLimiter> = LazyLock::new(|| LogLimiter::new(STRANGER_LOG_INTERVAL));

        self.record_error(error, error.is_timeout().then_some(TimeoutPhase::Response));
        let violation = error.violation();
        if let Some(reason) = violation {
            self.app.metrics().record_aborted_connection(reason);
        }

        // Browsers time out all the time, as when a phone goes to sleep.
        if is_trusted && (violation.is_some() || error.is_timeout()) {
            tracing::warn!(peer = %self.peer, %error, "closed a proxy's HTTP/2 connection with all its requests; see docs/operate/edge.md#http2");
        } else if let Some(suppressed) = violation.and_then(|_| STRANGER_LOG.try_acquire()) {
            tracing::warn!(peer = %self.peer, %error, suppressed, "closed an HTTP/2 connection; if it is from your proxy, add that to `limits.trusted_proxies`");
        }
    }

    /// Returns the request's future, if the connection's task should run it. Any other request gets a task of its own, so
    /// that a long one delays nobody. That task ends when its stream is reset, or its connection is dropped.
    fn start_http2_request(
        &self,
        request: Request<RecvStream>,
        date_us: u64,
        mut responder: Responder,
    ) -> Option<RequestFuture> {
        let app = self.app.clone();
        let peer = self.peer;
        let (head, body) = request.into_parts();
        let body = Http2Body::new(body, &head.headers, &mut responder);
        let is_short = has_fast_route(&head);

        // Allocating first saves a copy of the whole future.
        let future = Box::into_pin(Box::write(Box::new_uninit(), async move {
            if let Some(fetch) = fetch_missing_jwt_key(&app, &head.headers)
                && responder.unless_reset(pin!(fetch)).await.is_none()
            {
                return;
            }

            let response = {
                let responding = pin!(app.respond(Some(peer), false, head, body));
                REQUEST_DATE_US.scope(date_us, responder.unless_reset(responding)).await
            };
            if let Some(response) = response {
                responder.send(response).await;
            }
        }));

        if is_short {
            return Some(future);
        }
        tokio::spawn(future);
        None
    }

    /// Returns whether to close the connection after a request for `uri`. That is the case if a waiting
    /// buyer polls their status from an IP address near its connection limit. Many buyers can share an
    /// address, and they would use up that limit if their connections stayed open between polls.
    fn should_close_after(&self, uri: &Uri) -> bool {
        self.connection_limit_permit.is_over_half_limit && is_polled_path(uri.path())
    }

    /// Counts a timeout while waiting for a request. A connection's first request is counted separately,
    /// because attackers hold connections open by never sending one.
    fn record_request_timeout(&self) {
        let phase =
            if self.has_received_request.load(Ordering::Relaxed) { "next_request" } else { "first_request" };
        self.app.metrics().slow_clients(phase).inc();
    }

    /// Drives the connection until it closes. Starts a graceful shutdown on `stop` or when `should_close`
    /// completes.
    async fn drive<C: Future<Output = Result<(), E>>, E>(
        &self,
        mut connection: Pin<&mut C>,
        should_close: impl Future<Output = ()>,
        start_shutdown: impl FnOnce(Pin<&mut C>),
    ) -> Result<(), E> {
        let stopped = pin!(self.stop.cancelled());
        tokio::select! {
            biased;
            result = connection.as_mut() => return result,
            () = when_woken(stopped) => {}
            () = should_close => {}
        }

        start_shutdown(connection.as_mut());
        match tokio::time::timeout(FIRST_REQUEST_GRACE, connection.as_mut()).await {
            Ok(result) => result,
            Err(_) if self.has_received_request.load(Ordering::Relaxed) => connection.await,
            Err(_) => Ok(()),
        }
    }

    fn record_error(&self, error: &dyn Error, timeout: Option<TimeoutPhase>) {
        match timeout {
            Some(TimeoutPhase::Request) => self.record_request_timeout(),
            Some(TimeoutPhase::Response) => {
                self.app.metrics().slow_clients("answer").inc();
            }
            None => {}
        }
        tracing::debug!(%error, "connection closed with an error");
    }
}

/// If the request's JWT is signed with a key that this node lacks, requests a fetch of the identity
/// provider's keys. Returns a future that waits for that fetch, or `None` if there is nothing to wait for.
fn fetch_missing_jwt_key(app: &App, headers: &HeaderMap) -> Option<impl Future<Output = ()> + Send + use<>> {
    app.connection_config()
        .key_fetching_verifier
        .as_ref()?
        .fetch_missing_key(unverified_bearer_token(headers)?)
}

enum TimeoutPhase {
    Request,
    Response,
}

/// Returns the phase in which the client timed out, if `error` is a timeout.
fn timeout_phase(error: &hyper::Error) -> Option<TimeoutPhase> {
    // A timeout without a source error comes from `RequestHeadTimer`: the request did not arrive in time.
    let Some(source) = error.source() else { return error.is_timeout().then_some(TimeoutPhase::Request) };
    // The socket's `TCP_USER_TIMEOUT` expired because the client accepted no data.
    let is_send_timeout =
        source.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::TimedOut);
    (error.is_timeout() || is_send_timeout).then_some(TimeoutPhase::Response)
}

async fn wait_for_stop_and_grace_period(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(FIRST_REQUEST_GRACE).await;
}

struct OpenConnectionGuard(Gauge);

impl OpenConnectionGuard {
    fn new(gauge: &Gauge) -> OpenConnectionGuard {
        gauge.inc();
        OpenConnectionGuard(gauge.clone())
    }
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
