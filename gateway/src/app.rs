//! The outermost HTTP layer: rate limiting, load shedding, panic recovery and request logging.

use std::any::Any;
use std::convert::Infallible;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use axum::http;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::{Either, ready};
use prometheus_client::metrics::gauge::Gauge;
use tower::{Service, ServiceExt};
use traces::Span;

use crate::body::{Coming, Unread};
use crate::config::Serving;
use crate::cors::Cors;
use crate::drain::Drain;
use crate::limits::{Admitted, Backoff, Client, Guest, Limiter};
use crate::metrics::{Listener, Metrics};
use crate::port::Unsettled;
use crate::problem::Problem;
use crate::request_id::RequestId;
use crate::routes::{self, Answering, Express};
use crate::streams::Showing;

/// The HTTP service: a router behind admission control that sheds excess requests before doing any work.
/// Cheap to clone.
#[derive(Clone)]
pub struct App(Arc<Inner>);

struct Inner {
    router: Router,
    express: Option<Express>,
    /// `None` on a listener without rate limits.
    limiter: Option<Arc<Limiter>>,
    metrics: Metrics,
    in_flight: Gauge,
    in_flight_max: i64,
    backoff: Backoff,
    drain: Drain,
    cors: Cors,
    serving: Serving,
    streams: Arc<dyn Showing>,
}

/// Extra in-flight slots reserved for operators, so that a sale can be paused under overload. The margin is
/// large because requests that are about to be shed also count briefly.
const FOR_OPERATORS: i64 = 1_000;

/// Arguments of [`App::new`].
pub(crate) struct Parts {
    pub(crate) router: Router,
    /// Handler that serves reservation requests without the router, if this listener accepts them.
    pub(crate) express: Option<Express>,
    /// `None` disables rate limiting.
    pub(crate) limiter: Option<Arc<Limiter>>,
    pub(crate) metrics: Metrics,
    /// Value of the `listener` metric label.
    pub(crate) listener: &'static str,
    pub(crate) in_flight_max: usize,
    pub(crate) drain: Drain,
    pub(crate) cors: Cors,
    pub(crate) serving: Serving,
    pub(crate) streams: Arc<dyn Showing>,
}

impl App {
    pub(crate) fn new(parts: Parts) -> App {
        let Parts {
            router,
            express,
            limiter,
            metrics,
            listener,
            in_flight_max,
            drain,
            cors,
            serving,
            streams,
        } = parts;
        let in_flight = metrics.in_flight.get_or_create_owned(&Listener { listener });
        let in_flight_max = i64::try_from(in_flight_max).unwrap_or(i64::MAX);
        App(Arc::new(Inner {
            router,
            express,
            limiter,
            metrics,
            in_flight,
            in_flight_max,
            backoff: Backoff::sparing(),
            drain,
            cors,
            serving,
            streams,
        }))
    }

    pub(crate) fn serving(&self) -> &Serving {
        &self.0.serving
    }

    pub(crate) fn drain(&self) -> &Drain {
        &self.0.drain
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    pub(crate) fn streams(&self) -> &dyn Showing {
        &*self.0.streams
    }

    /// Returns whether over three quarters of the connection limit is in use. Connections are then closed
    /// after their response, to make way for other clients.
    pub(crate) fn is_crowded(&self) -> bool {
        let most = self.0.serving.connections_max;
        let open = usize::try_from(self.0.metrics.connections.get()).unwrap_or(0);
        open > most - most / 4
    }

    /// Admits a connection, unless `peer` has too many open or recently opened too many without sending a
    /// request.
    pub(crate) fn connect(&self, peer: IpAddr) -> Result<Guest, Problem> {
        self.0.limiter.as_ref().map_or_else(|| Ok(Guest::default()), |limiter| limiter.connect(peer))
    }

    /// Records that a connection from `peer` carried no valid request.
    pub(crate) fn asked_nothing(&self, peer: IpAddr) {
        self.0.limiter.iter().for_each(|limiter| limiter.asked_nothing(peer));
    }

    /// Handles a request and always produces a response. `peer` is `None` for in-process requests.
    pub(crate) fn respond<B: Coming>(
        self,
        peer: Option<IpAddr>,
        request: http::Request<B>,
    ) -> impl Future<Output = Response> {
        self.respond_to(Ok(()), peer, request)
    }

    /// Like [`App::respond`], but takes the result of validating the request head and responds with its
    /// error, if any.
    ///
    /// Not an `async fn`, whose future would hold two copies of the request. For the same reason it avoids an
    /// `async` block that awaits a future created outside the block. Every attempt touches this memory, so
    /// its size matters.
    pub(crate) fn respond_to<B: Coming>(
        self,
        head: Result<(), Problem>,
        peer: Option<IpAddr>,
        request: http::Request<B>,
    ) -> impl Future<Output = Response> {
        let (mut request, unread) = Unread::of(request);
        trim_trailing_slash(request.uri_mut());
        let name = RequestId::of(request.headers());
        let asking = self.0.cors.asking(request.headers());
        let known = self.0.cors.preflight(&request).or_else(|| head.err().map(Problem::into_response));
        let answering = match known {
            Some(response) => Either::Left(ready(response)),
            None => Either::Right(name.during(self.clone().logged(peer, request))),
        };
        answering.then(async move |mut response| {
            unread.take_in().await;
            self.0.cors.show(asking, response.headers_mut());
            name.tell(response.headers_mut());
            response
        })
    }

    fn logged(self, peer: Option<IpAddr>, request: Request) -> impl Future<Output = Response> {
        if !tracing::enabled!(tracing::Level::DEBUG) {
            return Either::Left(self.limited(peer, request));
        }
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let began = Instant::now();
        Either::Right(Box::pin(self.limited(peer, request)).map(move |response| {
            let (status, micros) = (response.status().as_u16(), began.elapsed().as_micros());
            tracing::debug!(%method, path, status, made = made(&response), micros, "request answered");
            response
        }))
    }

    #[expect(clippy::manual_async_fn, reason = "an `async fn` would store the request twice")]
    fn limited(self, peer: Option<IpAddr>, request: Request) -> impl Future<Output = Response> {
        async move {
            let path = request.uri().path();
            let admitted = match self.0.limiter.as_ref().filter(|_| !is_probe(path)) {
                // Probes are never traced and only operators use the admin listener, so both count as
                // trusted.
                None => Ok(Admitted { is_known: true, ..Admitted::default() }),
                Some(limiter) if is_event(path) => Ok(limiter.recognize(peer, request.headers())),
                Some(limiter) => limiter.admit(peer, request.headers()),
            };
            let Admitted { client, taken, is_known } = match admitted {
                Ok(admitted) => admitted,
                Err(problem) => return problem.into_response(),
            };
            let mut response = match span(&request, is_known) {
                None => self.admitted(client, request).await,
                // Boxed so that it does not enlarge the future of untraced requests.
                span => Box::pin(traces::during(span, self.admitted(client, request))).await,
            };
            if let Some(taken) = taken {
                taken.tell(response.headers_mut());
            }
            response
        }
    }

    /// Routes the request, or sheds it if too many are in flight. Consumes the request before creating the
    /// future, so that each layer does not store its own copy.
    fn admitted(&self, client: Option<IpAddr>, request: Request) -> impl Future<Output = Response> {
        let under_way = self.place(&request).map(|place| (place, self.routed(client, request)));
        async move {
            let Some((_place, answering)) = under_way else {
                self.0.metrics.shed.inc();
                let secs = self.0.backoff.turn_away();
                return Problem::from(Unsettled::Overloaded).retry_after(secs).into_response();
            };
            let response = AssertUnwindSafe(answering).catch_unwind().await.unwrap_or_else(|panic| {
                self.fault(&*panic);
                Problem::internal().into_response()
            });
            self.0.backoff.serve();
            response
        }
    }

    fn routed(&self, client: Option<IpAddr>, mut request: Request) -> Answering {
        if let Some(express) = &self.0.express
            && let Some(product) = routes::attempted(&request)
        {
            return express(product, client, request);
        }
        if let Some(client) = client {
            request.extensions_mut().insert(Client(client));
        }
        Box::pin(self.0.router.clone().oneshot(request).map(|answered| match answered {
            Ok(response) => response,
            Err(never) => match never {},
        }))
    }

    /// Acquires an in-flight slot. Probes and metrics always get one, because they are needed to diagnose
    /// overload. Provider webhooks have a separate limit, so slow senders cannot use up buyers' slots.
    fn place(&self, request: &Request) -> Option<Place> {
        let path = request.uri().path();
        if is_event(path) {
            return Some(Place(Gauge::default()));
        }
        let place = Place(self.0.in_flight.clone());
        let before = place.0.inc();
        let free = before < self.0.in_flight_max
            || is_probe(path)
            || (before < self.0.in_flight_max + FOR_OPERATORS && self.is_operator(request));
        free.then_some(place)
    }

    fn is_operator(&self, request: &Request) -> bool {
        self.0.limiter.as_ref().is_some_and(|limiter| limiter.knows_operator(request.headers()))
    }

    /// Counts and logs a handler panic.
    pub(crate) fn fault(&self, panic: &(dyn Any + Send)) {
        self.0.metrics.panics.inc();
        let message = panic.downcast_ref::<&str>().copied();
        let message = message.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        tracing::error!(message, "request handler panicked");
    }
}

/// Makes `/docs/` the same route as `/docs`. `/metrics` is excluded because proxies block it by its exact path.
fn trim_trailing_slash(uri: &mut http::Uri) {
    let Some(path) = uri.path().strip_suffix('/').filter(|path| !matches!(*path, "" | "/metrics")) else {
        return;
    };
    let trimmed = uri.query().map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"));
    if let Ok(trimmed) = trimmed.parse() {
        *uri = trimmed;
    }
}

/// Returns whether `path` is a health probe or the metrics endpoint.
fn is_probe(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/metrics")
}

/// Returns whether `path` receives the provider's webhooks, which are signed and come from only a few
/// addresses.
fn is_event(path: &str) -> bool {
    path == routes::EVENTS
}

/// Starts the request's span if it is sampled. Runs after rate limiting, because a trusted caller can ask for
/// all its requests to be traced.
fn span(request: &Request, is_known: bool) -> Option<Span> {
    if is_probe(request.uri().path()) {
        return None;
    }
    let parent = || request.headers().get("traceparent").and_then(|parent| parent.to_str().ok());
    let span = Span::of_request(parent, is_known)?;
    span.note("http.request.method", request.method().to_string());
    span.note("request_id", RequestId::current().map_or_else(String::new, |name| name.to_string()));
    Some(span)
}

/// Returns the path of the resource that the request created. Later work on that resource, on any node, is
/// logged and traced under its id.
fn made(response: &Response) -> Option<&str> {
    response.headers().get(LOCATION)?.to_str().ok()
}

/// An in-flight request slot, released on drop.
struct Place(Gauge);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Service<Request<Body>> for App {
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let peer = request.extensions().get().map(|ConnectInfo(peer): &ConnectInfo<SocketAddr>| peer.ip());
        Box::pin(self.clone().respond(peer, request).map(Ok))
    }
}
