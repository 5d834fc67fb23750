//! Handler wrapper that records request latency.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;

use crate::metrics::Series;

/// A handler that records its latency in its route's metrics. A middleware would box the future once more for
/// every request.
#[derive(Clone)]
pub(super) struct Timed<H> {
    handler: H,
    series: Arc<Series>,
}

impl<H> Timed<H> {
    pub(super) fn new(handler: H, series: Arc<Series>) -> Timed<H> {
        Timed { handler, series }
    }
}

impl<H, T, S> Handler<T, S> for Timed<H>
where
    H: Handler<T, S>,
    H::Future: Unpin,
{
    type Future = Timing<H::Future>;

    fn call(self, request: Request, state: S) -> Timing<H::Future> {
        let began = Instant::now();
        Timing { answering: self.handler.call(request, state), series: self.series, began }
    }
}

/// The future of a [`Timed`] handler.
pub(super) struct Timing<F> {
    answering: F,
    series: Arc<Series>,
    began: Instant,
}

impl<F: Future<Output = Response> + Unpin> Future for Timing<F> {
    type Output = Response;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Response> {
        let response = ready!(Pin::new(&mut self.answering).poll(cx));
        self.series.observe(response.status(), self.began.elapsed());
        Poll::Ready(response)
    }
}
