//! Lifecycle of a single client connection.

use std::convert::Infallible;
use std::error::Error;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::HeaderValue;
use axum::http::header::CONNECTION;
use futures_util::FutureExt;
use hyper::Request;
use hyper::body::Incoming;
use hyper::rt::{Read, Write};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use prometheus_client::metrics::gauge::Gauge;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::attentive::{Attentive, Streaming};
use super::http2::{self, Requests};
use super::piecemeal::Piecemeal;
use super::stopped::stopped;
use super::tls::{Tls, is_http2};
use super::untaken::Untaken;
use super::{head, socket};
use crate::app::App;
use crate::config::Serving;
use crate::echo;
use crate::limits::Guest;
use crate::streams::is_stream;

/// Time that an unused connection gets to send its first request at shutdown. Clients open connections in
/// advance, and these would otherwise delay shutdown until the drain deadline.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);

const CLOSE: HeaderValue = HeaderValue::from_static("close");

/// HTTP/1 connection settings.
#[derive(Clone)]
pub(crate) struct Settings(http1::Builder);

impl Settings {
    pub(crate) fn new(serving: &Serving) -> Settings {
        let mut builder = http1::Builder::new();
        // A client may half-close after its request and still read the response.
        builder.timer(TokioTimer::new()).half_close(true);
        builder.header_read_timeout(serving.header_read_timeout).max_buf_size(serving.header_bytes_max);
        // Copying a short body after the head is cheaper than a vectored write (docs/performance.md).
        builder.writev(false);
        Settings(builder)
    }
}

/// Peer address and the permit that counts the connection toward its limit.
pub(crate) struct Client {
    pub(crate) peer: IpAddr,
    pub(crate) _guest: Guest,
}

/// Serves a connection until it closes or, after `stop`, until in-flight requests complete.
pub(crate) async fn run(
    stream: TcpStream,
    client: Client,
    settings: Settings,
    app: App,
    stop: CancellationToken,
) {
    let _open = Open::new(&app.metrics().connections);
    if let Err(error) = socket::prepare(&stream, app.serving().answer_read_timeout) {
        tracing::debug!(%error, "failed to configure an accepted socket");
        return;
    }
    let connection = Connection { peer: client.peer, settings, app, stop, used: AtomicBool::new(false) };
    match connection.app.serving().tls.clone() {
        None => {
            let streaming = Streaming::default();
            let io = TokioIo::new(Attentive::new(stream, streaming.clone()));
            connection.one_by_one(io, &streaming).await;
        }
        // Boxed, so that the future of a plaintext connection does not include the TLS state.
        Some(tls) => Box::pin(connection.encrypted(stream, &tls)).await,
    }
    if !connection.used.load(Ordering::Relaxed) {
        connection.app.asked_nothing(connection.peer);
    }
}

/// State of one connection.
struct Connection {
    peer: IpAddr,
    settings: Settings,
    app: App,
    stop: CancellationToken,
    /// Whether any request has arrived.
    used: AtomicBool,
}

impl Connection {
    async fn encrypted(&self, stream: TcpStream, tls: &Tls) {
        let answered = tokio::select! {
            answered = tls.answer(stream, self.app.serving().header_read_timeout) => answered,
            () = grace(&self.stop) => return,
        };
        match answered {
            Ok(stream) if is_http2(&stream) => self.at_once(stream).await,
            // With TLS, a disconnected stream client is only detected by the next two heartbeats.
            Ok(stream) => self.one_by_one(TokioIo::new(stream), &Streaming::default()).await,
            Err(error) => {
                self.app.metrics().handshake_failed(error.reason());
                tracing::debug!(%error, "TLS handshake failed");
            }
        }
    }

    /// Serves HTTP/1.1. Sets `streaming` while the response is a stream.
    async fn one_by_one(&self, io: impl Read + Write + Unpin + 'static, streaming: &Streaming) {
        let service = service_fn(|request: Request<Incoming>| {
            self.used.store(true, Ordering::Relaxed);
            streaming.set(false);
            let head = head::check(&request);
            let is_sound = head.is_ok();
            let answering = self.app.clone().respond_to(head, Some(self.peer), request);
            // Boxed, because hyper reserves space for this future for the lifetime of the connection, and
            // most connections are idle or streaming.
            Box::pin(answering.map(move |mut response| {
                streaming.set(is_stream(&response));
                if !is_sound || self.app.is_crowded() {
                    response.headers_mut().insert(CONNECTION, CLOSE);
                }
                Ok::<_, Infallible>(response.map(Piecemeal::new))
            }))
        });
        let connection = self.settings.0.serve_connection(io, service);
        echo::undisturbed(self.until_the_end(connection, pending())).await;
    }

    /// Serves HTTP/2.
    ///
    /// The connection shuts down gracefully if no request arrives within the header read timeout, or if the
    /// node is near its connection limit. It closes immediately if the client stops reading responses.
    async fn at_once(&self, stream: TlsStream<TcpStream>) {
        let lately = AtomicBool::new(true);
        let (crowded, untaken) = (Arc::new(Notify::new()), Arc::new(Untaken::default()));
        let service = service_fn(|request: Request<Incoming>| {
            self.used.store(true, Ordering::Relaxed);
            lately.store(true, Ordering::Relaxed);
            let (app, peer) = (self.app.clone(), self.peer);
            let (crowded, untaken) = (Arc::clone(&crowded), Arc::clone(&untaken));
            async move {
                let response = app.clone().respond(Some(peer), request).await;
                if app.is_crowded() {
                    crowded.notify_one();
                }
                Ok::<_, Infallible>(untaken.count(response))
            }
        });
        let serving = self.app.serving();
        let (requests, _ended) = Requests::new();
        let connection = http2::builder(serving, requests).serve_connection(TokioIo::new(stream), service);
        let idle = async {
            while lately.swap(false, Ordering::Relaxed) {
                tokio::time::sleep(serving.header_read_timeout).await;
            }
            self.asks_slowly();
        };
        let enough = async {
            tokio::select! {
                () = idle => {}
                () = crowded.notified() => {}
            }
        };
        tokio::select! {
            () = self.until_the_end(connection, enough) => {}
            () = untaken.last_longer_than(serving.answer_read_timeout) => {
                self.app.metrics().slow("answer");
                tracing::debug!("client did not read its responses in time");
            }
        }
    }

    /// Counts a request timeout. First requests are counted separately, because never sending one is how
    /// attackers hold connections open.
    fn asks_slowly(&self) {
        let with = if self.used.load(Ordering::Relaxed) { "next_request" } else { "first_request" };
        self.app.metrics().slow(with);
    }

    /// Drives the connection until it closes. Starts a graceful shutdown on `stop` or when `should_close`
    /// completes.
    async fn until_the_end<C>(&self, connection: C, enough: impl Future<Output = ()>)
    where
        C: GracefulConnection<Error = hyper::Error>,
    {
        let mut connection = pin!(connection);
        let ended = tokio::select! {
            biased;
            ended = connection.as_mut() => Some(ended),
            () = stopped(&self.stop) => None,
            () = enough => None,
        };
        let ended = match ended {
            Some(ended) => ended,
            None => {
                connection.as_mut().graceful_shutdown();
                match tokio::time::timeout(FIRST_REQUEST_GRACE, connection.as_mut()).await {
                    Ok(ended) => ended,
                    Err(_) if self.used.load(Ordering::Relaxed) => connection.await,
                    Err(_) => Ok(()),
                }
            }
        };
        if let Err(error) = ended {
            match blame(&error) {
                Some(Slow::Request) => self.asks_slowly(),
                Some(Slow::Answer) => self.app.metrics().slow("answer"),
                None => {}
            }
            tracing::debug!(%error, "connection closed with an error");
        }
    }
}

/// Phase in which a client timed out.
enum Slow {
    Request,
    Answer,
}

/// Returns the phase in which the client timed out, if `error` is a timeout.
fn blame(error: &hyper::Error) -> Option<Slow> {
    // The header read timeout is the only timeout without a source error.
    let Some(reason) = error.source() else { return error.is_timeout().then_some(Slow::Request) };
    // An HTTP/2 ping went unanswered, or `TCP_USER_TIMEOUT` expired (see `socket`).
    let unsent =
        reason.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::TimedOut);
    (error.is_timeout() || unsent).then_some(Slow::Answer)
}

/// Waits for `stop` plus the grace period for a first request.
async fn grace(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(FIRST_REQUEST_GRACE).await;
}

/// Guard that counts an open connection in a gauge.
struct Open(Gauge);

impl Open {
    fn new(gauge: &Gauge) -> Open {
        gauge.inc();
        Open(gauge.clone())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.dec();
    }
}
