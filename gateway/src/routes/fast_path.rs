//! Serves the busiest routes without the axum router: reserving, joining a waiting queue and polling that
//! queue. The router would add about 5% to the time of such a request, because it searches about seventy
//! routes and stores the path parameters.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use engine::{GroupId, ProductId};
use futures_util::FutureExt;

use super::{queue, reservations};
use crate::api_request::ApiRequest;
use crate::context::HandlerContext;
use crate::metrics::RouteMetrics;
use crate::path_id::PathId;

pub(crate) type BoxResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// A route that bypasses the router, with its path parameter.
#[derive(Debug)]
pub(crate) enum FastRoute {
    Reserve(ProductId),
    JoinQueue(GroupId),
    PollQueue(GroupId),
}

/// A handler for every [`FastRoute`]. Its arguments are the route, the client's IP address for rate limiting,
/// and the request.
pub(crate) type FastPathHandler =
    Arc<dyn Fn(FastRoute, Option<IpAddr>, Request) -> BoxResponseFuture + Send + Sync>;

/// The parts of each route's path before and after its parameter.
const RESERVE_PATH_PARTS: (&str, &str) = split_at_parameter(reservations::CREATE_RESERVATION_PATH);
const QUEUE_PATH_PARTS: (&str, &str) = split_at_parameter(queue::QUEUE_PATH);

/// Returns a handler that behaves like the router's handlers, and records the same latency metrics.
pub(crate) fn build_fast_path_handler(context: HandlerContext) -> FastPathHandler {
    let reserve_metrics = context.metrics.route_metrics("POST", reservations::CREATE_RESERVATION_PATH);
    let [join_metrics, poll_metrics] =
        ["POST", "GET"].map(|method| context.metrics.route_metrics(method, queue::QUEUE_PATH));
    Arc::new(move |route, client_ip, request| {
        let started_at = Instant::now();
        let (api_request, state) =
            (ApiRequest::new(&context, client_ip, request, started_at), State(context.clone()));
        match route {
            FastRoute::Reserve(product) => with_latency_metrics(
                &reserve_metrics,
                started_at,
                reservations::create_reservation(state, PathId(product), api_request),
            ),
            FastRoute::JoinQueue(group) => with_latency_metrics(
                &join_metrics,
                started_at,
                queue::join_queue(state, PathId(group), api_request),
            ),
            FastRoute::PollQueue(group) => with_latency_metrics(
                &poll_metrics,
                started_at,
                queue::get_place(state, PathId(group), api_request),
            ),
        }
    })
}

#[inline]
fn with_latency_metrics(
    route_metrics: &Arc<RouteMetrics>,
    started_at: Instant,
    future: impl Future<Output: IntoResponse> + Send + 'static,
) -> BoxResponseFuture {
    let route_metrics = Arc::clone(route_metrics);
    Box::pin(future.map(move |output| {
        let response = output.into_response();
        route_metrics.observe(response.status(), started_at.elapsed());
        response
    }))
}

/// Returns the request's route if it bypasses the router. Requests with a malformed id fall through to the
/// router, which reports the error.
pub(crate) fn match_fast_path(request: &Request) -> Option<FastRoute> {
    let parameter =
        |(prefix, suffix): (&str, &str)| request.uri().path().strip_prefix(prefix)?.strip_suffix(suffix);
    match (request.method(), parameter(RESERVE_PATH_PARTS)) {
        (&Method::POST, Some(product)) => product.parse().ok().map(FastRoute::Reserve),
        (&Method::POST, None) => parameter(QUEUE_PATH_PARTS)?.parse().ok().map(FastRoute::JoinQueue),
        (&Method::GET, None) => parameter(QUEUE_PATH_PARTS)?.parse().ok().map(FastRoute::PollQueue),
        _ => None,
    }
}

/// Splits a route around its only parameter.
const fn split_at_parameter(route: &str) -> (&str, &str) {
    let (mut start, mut end) = (0, 0);
    while route.as_bytes()[start] != b'{' {
        start += 1;
    }
    while route.as_bytes()[end] != b'}' {
        end += 1;
    }
    (route.split_at(start).0, route.split_at(end + 1).1)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn matches_only_reservations_with_valid_product_id() {
        let matched_product = |method: Method, path: &str| {
            let request = Request::builder().method(method).uri(path).body(Body::empty());
            match match_fast_path(&request.expect("valid request"))? {
                FastRoute::Reserve(product) => Some(product.to_string()),
                other => panic!("{path} matched {other:?}"),
            }
        };
        let path = "/v1/products/phone.red/reservations";
        assert_eq!(matched_product(Method::POST, path).as_deref(), Some("phone.red"));
        assert_eq!(matched_product(Method::POST, &format!("{path}?a=b")).as_deref(), Some("phone.red"));
        assert_eq!(matched_product(Method::GET, path), None);
        for other_path in
            ["/v1/products/a/purchases", "/v1/products//reservations", "/v1/products/a%20b/reservations"]
        {
            assert_eq!(matched_product(Method::POST, other_path), None, "{other_path}");
        }
        assert_eq!(matched_product(Method::POST, "/v1/products/a/b/reservations"), None);
        assert_eq!(matched_product(Method::POST, "/v1/products/reservations"), None);
    }
}
