//! Handler wrapper that records request latency.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;

use crate::metrics::RouteMetrics;

/// A handler that records its latency in its route's metrics. A middleware would box the future once more for
/// every request.
#[derive(Clone)]
pub(super) struct Timed<H> {
    handler: H,
    route_metrics: Arc<RouteMetrics>,
}

impl<H> Timed<H> {
    pub(super) fn new(handler: H, route_metrics: Arc<RouteMetrics>) -> Timed<H> {
        Timed { handler, route_metrics }
    }
}

impl<H, T, S> Handler<T, S> for Timed<H>
where
    H: Handler<T, S>,
    H::Future: Unpin,
{
    type Future = TimedFuture<H::Future>;

    fn call(self, request: Request, state: S) -> TimedFuture<H::Future> {
        let started_at = Instant::now();
        TimedFuture {
            inner: self.handler.call(request, state),
            route_metrics: self.route_metrics,
            started_at,
        }
    }
}

/// The future of a [`Timed`] handler.
pub(super) struct TimedFuture<F> {
    inner: F,
    route_metrics: Arc<RouteMetrics>,
    started_at: Instant,
}

impl<F: Future<Output = Response> + Unpin> Future for TimedFuture<F> {
    type Output = Response;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Response> {
        let response = ready!(Pin::new(&mut self.inner).poll(cx));
        self.route_metrics.observe(response.status(), self.started_at.elapsed());
        Poll::Ready(response)
    }
}
