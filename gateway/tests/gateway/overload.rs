//! Requests over the in-flight limit are shed before any work is done.

use gateway::{BuyerAuth, Config};
use serde_json::json;

use crate::backend::{Fault, Gate};
use crate::fixture::{Fixture, VIEWER, config};

#[tokio::test]
async fn request_over_in_flight_limit_is_shed() {
    let shop = Fixture::new(Config { in_flight_max: 1, ..config(BuyerAuth::Open) });
    shop.put_product("phone", json!({})).await.assert_status(201);
    let gate = Gate::new();
    shop.backend.inject(Fault::Blocked(gate.clone()));
    let held = tokio::spawn(shop.attempt("phone", "b-1", "k", 1).send());
    gate.wait_for_arrival().await;

    // The request is shed before its malformed body is validated.
    let path = "/v1/products/phone/reservations";
    let shed = shop.post(path).text("text/plain", "?").send().await;
    shed.assert_problem(503, "overloaded");
    assert_eq!(shed.header("retry-after"), Some("1"));
    for path in ["/healthz", "/readyz"] {
        assert_eq!(shop.get(path).send().await.status, 200, "{path}");
    }
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    for line in
        ["flashsale_http_requests_shed_total 1", "flashsale_http_requests_in_flight{listener=\"public\"} 2"]
    {
        assert!(metrics.text().contains(line), "{line}: {}", metrics.text());
    }

    gate.release_one();
    held.await.expect("task does not panic").assert_status(201);
    shop.attempt("phone", "b-2", "k", 1).send().await.assert_status(201);
}

#[tokio::test]
async fn cancelled_request_releases_its_slot() {
    let shop = Fixture::new(Config { in_flight_max: 1, ..config(BuyerAuth::Open) });
    shop.put_product("phone", json!({})).await.assert_status(201);
    let gate = Gate::new();
    shop.backend.inject(Fault::Blocked(gate.clone()));
    let held = tokio::spawn(shop.attempt("phone", "b-1", "k", 1).send());
    gate.wait_for_arrival().await;
    held.abort();
    assert!(held.await.is_err_and(|error| error.is_cancelled()));
    shop.attempt("phone", "b-2", "k", 1).send().await.assert_status(201);
}
