//! Backend failures, timeouts and refusals that occur only in a real cluster.

use std::time::Duration;

use engine::{Refusal, ShardResponse};
use gateway::BuyerAuth;
use gateway::port::SubmitError;
use serde_json::json;

use crate::backend::Fault;
use crate::fixture::{Fixture, VIEWER, config, open_mode};

async fn shop_with_product() -> Fixture {
    let shop = open_mode();
    shop.put_product("phone", json!({})).await.assert_status(201);
    shop
}

#[tokio::test]
async fn submit_errors_map_to_retryable_problems() {
    let shop = shop_with_product().await;
    for (fault, status, code) in [
        (Fault::Error(SubmitError::Overloaded), 503, "overloaded"),
        (Fault::Error(SubmitError::Unavailable), 503, "unavailable"),
        (Fault::Error(SubmitError::OutcomeUnknown), 504, "outcome_unknown"),
        (Fault::Refused(Refusal::NotReady), 503, "unavailable"),
        (Fault::Refused(Refusal::TooLate), 503, "unavailable"),
    ] {
        shop.backend.inject(fault);
        let response = shop.attempt("phone", "b-1", "k", 1).send().await;
        response.assert_problem(status, code);
        assert_eq!(response.header("retry-after"), Some("1"), "{code}");
    }
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_status(201);
}

#[tokio::test]
async fn too_many_keys_returns_429() {
    let shop = shop_with_product().await;
    shop.backend.inject(Fault::Refused(Refusal::TooManyKeys));
    let response = shop.attempt("phone", "b-1", "k", 1).send().await;
    response.assert_problem(429, "rate_limited");
    assert_eq!(response.header("retry-after"), Some("60"));
}

#[tokio::test]
async fn reads_never_return_outcome_unknown() {
    let shop = shop_with_product().await;
    for error in [SubmitError::Unavailable, SubmitError::OutcomeUnknown] {
        shop.backend.inject(Fault::Error(error));
        shop.get("/v1/products/phone").send().await.assert_problem(503, "unavailable");
    }
    shop.backend.inject(Fault::Error(SubmitError::Overloaded));
    shop.get("/v1/products/phone").send().await.assert_problem(503, "overloaded");
    shop.backend.inject(Fault::Refused(Refusal::NotReady));
    shop.get("/v1/products/phone").send().await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn hanging_backend_times_out() {
    let config = gateway::Config { request_deadline: Duration::from_millis(20), ..config(BuyerAuth::Open) };
    let shop = Fixture::new(config);
    shop.put_product("phone", json!({})).await.assert_status(201);
    shop.backend.inject(Fault::Hang);
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_problem(504, "outcome_unknown");
    shop.backend.inject(Fault::Hang);
    shop.get("/v1/products/phone").send().await.assert_problem(503, "unavailable");
    shop.backend.inject(Fault::Hang);
    shop.get("/v1/cluster").token(VIEWER).send().await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn panic_returns_500_and_is_counted() {
    let shop = shop_with_product().await;
    shop.backend.inject(Fault::Panic);
    let response = shop.attempt("phone", "b-1", "k", 1).send().await;
    response.assert_problem(500, "internal_error");
    assert!(!response.text().contains("injected panic"));
    shop.backend.inject(Fault::Panic);
    shop.get("/v1/products/phone").send().await.assert_problem(500, "internal_error");
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    assert!(metrics.text().contains("flashsale_http_request_panics_total 2"), "{}", metrics.text());
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_status(201);
}

#[tokio::test]
async fn mismatched_backend_response_is_an_error() {
    let shop = shop_with_product().await;
    let product = shop.backend.product_view("phone");
    shop.backend.inject(Fault::Response(ShardResponse::Product(Box::new(product), false)));
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_problem(500, "internal_error");
    shop.backend.inject(Fault::Response(ShardResponse::Empty));
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_problem(404, "not_found");
}
