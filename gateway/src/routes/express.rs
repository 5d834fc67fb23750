//! Serves reservation requests without the axum router. Matching one of about fifty routes and storing its
//! path parameters costs about 5% of an attempt's time.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use axum::extract::Request;
use axum::http::Method;
use axum::response::Response;
use engine::ProductId;
use futures_util::FutureExt;

use super::reservations;
use crate::call::Call;
use crate::context::Context;
use crate::metrics::Series;
use crate::ports::Ports;

pub(crate) type Answering = Pin<Box<dyn Future<Output = Response> + Send>>;

/// A handler for reservation requests. Its arguments are the product, the address that the request is rate
/// limited by, and the request.
pub(crate) type Express = Arc<dyn Fn(ProductId, Option<IpAddr>, Request) -> Answering + Send + Sync>;

/// The parts of the reservation route before and after the product id.
const AROUND_ID: (&str, &str) = around_parameter(reservations::CREATE);

/// Returns a handler equivalent to the routed [`reservations::create`]. It records latency in that route's
/// `route_metrics`.
pub(super) fn express<P: Ports>(context: Context<P>, series: Arc<Series>) -> Express {
    Arc::new(move |product, client, request| {
        let (began, series) = (Instant::now(), Arc::clone(&series));
        let call = Call::by(&context, client, request);
        let answering = reservations::attempt(context.clone(), product, call);
        Box::pin(answering.map(move |response| {
            series.observe(response.status(), began.elapsed());
            response
        }))
    })
}

/// Returns the product id if `request` creates a reservation. Requests with a malformed id fall through to
/// the router, which reports the error.
pub(crate) fn attempted(request: &Request) -> Option<ProductId> {
    let (before, after) = AROUND_ID;
    let id = request.uri().path().strip_prefix(before)?.strip_suffix(after)?;
    if request.method() == Method::POST { id.parse().ok() } else { None }
}

/// Splits a route around its only parameter.
const fn around_parameter(route: &str) -> (&str, &str) {
    let (mut begin, mut end) = (0, 0);
    while route.as_bytes()[begin] != b'{' {
        begin += 1;
    }
    while route.as_bytes()[end] != b'}' {
        end += 1;
    }
    (route.split_at(begin).0, route.split_at(end + 1).1)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn only_attempts_at_products_that_may_exist_take_it() {
        let product = |method: Method, path: &str| {
            let request = Request::builder().method(method).uri(path).body(Body::empty());
            attempted(&request.expect("valid request")).map(|id| id.to_string())
        };
        let path = "/v1/products/phone.red/reservations";
        assert_eq!(product(Method::POST, path).as_deref(), Some("phone.red"));
        assert_eq!(product(Method::POST, &format!("{path}?a=b")).as_deref(), Some("phone.red"));
        assert_eq!(product(Method::GET, path), None);
        for other in
            ["/v1/products/a/purchases", "/v1/products//reservations", "/v1/products/a%20b/reservations"]
        {
            assert_eq!(product(Method::POST, other), None, "{other}");
        }
        assert_eq!(product(Method::POST, "/v1/products/a/b/reservations"), None);
        assert_eq!(product(Method::POST, "/v1/products/reservations"), None);
    }
}
