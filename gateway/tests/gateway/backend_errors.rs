//! Backend failures, timeouts and refusals that occur only in a real cluster.

use std::time::Duration;

use engine::{Refusal, ShardResponse};
use gateway::BuyerAuth;
use gateway::port::SubmitError;

use crate::backend::Fault;
use crate::fixture::{Fixture, VIEWER, config, open_mode};

#[tokio::test]
async fn submit_errors_map_to_retryable_problems() {
    let shop = open_mode().with_phone().await;
    for (fault, status, code) in [
        (Fault::Error(SubmitError::Overloaded), 503, "overloaded"),
        (Fault::Error(SubmitError::Unavailable), 503, "unavailable"),
        (Fault::Error(SubmitError::OutcomeUnknown), 504, "outcome_unknown"),
        (Fault::Refused(Refusal::NotReady), 503, "unavailable"),
        (Fault::Refused(Refusal::TooLate), 503, "unavailable"),
    ] {
        shop.backend.inject(fault);
        let response = shop.attempt("phone", "b-1", "k", 1).await;
        response.assert_problem(status, code);
        assert_eq!(response.header("retry-after"), Some("1"), "{code}");
    }
    shop.attempt("phone", "b-1", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn too_many_keys_returns_429() {
    let shop = open_mode().with_phone().await;
    shop.backend.inject(Fault::Refused(Refusal::TooManyKeys));
    let response = shop.attempt("phone", "b-1", "k", 1).await;
    response.assert_problem(429, "rate_limited");
    assert_eq!(response.header("retry-after"), Some("60"));
}

#[tokio::test]
async fn reads_never_return_outcome_unknown() {
    let shop = open_mode().with_phone().await;
    for error in [SubmitError::Unavailable, SubmitError::OutcomeUnknown] {
        shop.backend.inject(Fault::Error(error));
        shop.get("/v1/products/phone").await.assert_problem(503, "unavailable");
    }
    shop.backend.inject(Fault::Error(SubmitError::Overloaded));
    shop.get("/v1/products/phone").await.assert_problem(503, "overloaded");
    shop.backend.inject(Fault::Refused(Refusal::NotReady));
    shop.get("/v1/products/phone").await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn hanging_backend_times_out() {
    let config = gateway::Config { request_timeout: Duration::from_millis(20), ..config(BuyerAuth::Open) };
    let shop = Fixture::new(config).with_phone().await;
    shop.backend.inject(Fault::Hang);
    shop.attempt("phone", "b-1", "k", 1).await.assert_problem(504, "outcome_unknown");
    shop.backend.inject(Fault::Hang);
    shop.get("/v1/products/phone").await.assert_problem(503, "unavailable");
    shop.backend.inject(Fault::Hang);
    shop.get("/v1/cluster").token(VIEWER).await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn panic_returns_500_and_is_counted() {
    let shop = open_mode().with_phone().await;
    shop.backend.inject(Fault::Panic);
    let response = shop.attempt("phone", "b-1", "k", 1).await;
    response.assert_problem(500, "internal_error");
    assert!(!response.text().contains("injected panic"));
    shop.backend.inject(Fault::Panic);
    shop.get("/v1/products/phone").await.assert_problem(500, "internal_error");
    shop.assert_metric("flashsale_http_request_panics_total 2").await;
    shop.attempt("phone", "b-1", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn mismatched_backend_response_is_an_error() {
    let shop = open_mode().with_phone().await;
    let product = shop.backend.product_view("phone");
    shop.backend.inject(Fault::Response(ShardResponse::Product(Box::new(product), false)));
    shop.attempt("phone", "b-1", "k", 1).await.assert_problem(500, "internal_error");
    shop.backend.inject(Fault::Response(ShardResponse::Empty));
    shop.attempt("phone", "b-1", "k", 1).await.assert_problem(404, "not_found");
}
