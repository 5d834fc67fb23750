//! Tests that the server drains the body of a request that it refuses early, so that the connection stays
//! usable.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::{Body, Bytes};
use gateway::{BuyerAuth, Config, LimiterConfig};

use crate::client::TestRequest;
use crate::fixture::{GatewayFixture, gateway_without_buyer_auth, test_config};

/// Adds a body to `request`, and returns a flag that is set when the body is read.
fn with_tracked_body(request: TestRequest) -> (TestRequest, Arc<AtomicBool>) {
    let was_read = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&was_read);
    let body = futures_util::stream::once(async move {
        flag.store(true, Ordering::Relaxed);
        Ok::<_, Infallible>(Bytes::from_static(b"{\"quantity\":1}"))
    });
    (request.header("Content-Type", "application/json").body(Body::from_stream(body)), was_read)
}

#[tokio::test]
async fn refused_request_body_is_drained() {
    let path = "/v1/products/phone/reservations";
    let limiter_config = LimiterConfig { per_ip: "1/h burst 1".parse().ok(), ..LimiterConfig::default() };
    let rate_limited_gateway = GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) });
    rate_limited_gateway.get("/v1/products").client_ip("203.0.113.7").await.assert_status(200);
    let overloaded_gateway = GatewayFixture::new(Config { in_flight_max: 0, ..test_config(BuyerAuth::Open) });
    for (status, request) in [
        (429, rate_limited_gateway.post(path).client_ip("203.0.113.7")),
        (503, overloaded_gateway.post(path)),
        (400, gateway_without_buyer_auth().post("/v1/products/a%20b/reservations")),
        (404, gateway_without_buyer_auth().post("/v1/nothing")),
    ] {
        let (request, was_read) = with_tracked_body(request);
        assert_eq!(request.await.status, status);
        assert!(was_read.load(Ordering::Relaxed), "{status}");
    }
}
