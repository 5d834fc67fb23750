//! Tests the gateway's HTTP responses when its backend fails, times out or refuses a request. These faults
//! normally need a real cluster, so the tests inject them into a fake backend.

use std::time::Duration;

use engine::{Refusal, ShardResponse};
use gateway::BuyerAuth;
use gateway::backend_api::SubmitError;

use crate::fake_backend::Fault;
use crate::fixture::{GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, test_config};

#[tokio::test]
async fn submit_errors_map_to_retryable_problems() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    for (fault, status, code) in [
        (Fault::Error(SubmitError::Overloaded), 503, "overloaded"),
        (Fault::Error(SubmitError::Unavailable), 503, "unavailable"),
        (Fault::Error(SubmitError::OutcomeUnknown), 504, "outcome_unknown"),
        (Fault::Refused(Refusal::NotReady), 503, "unavailable"),
        (Fault::Refused(Refusal::TooLate), 503, "unavailable"),
    ] {
        fixture.backend.inject_fault(fault);
        let response = fixture.reservation_request("phone", "b-1", "k", 1).await;
        response.assert_problem(status, code);
        assert_eq!(response.header("retry-after"), Some("1"), "{code}");
    }
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn too_many_idempotency_keys_returns_429() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.backend.inject_fault(Fault::Refused(Refusal::TooManyKeys));
    let response = fixture.reservation_request("phone", "b-1", "k", 1).await;
    response.assert_problem(429, "rate_limited");
    assert_eq!(response.header("retry-after"), Some("60"));
}

#[tokio::test]
async fn reads_never_return_outcome_unknown() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    for error in [SubmitError::Unavailable, SubmitError::OutcomeUnknown] {
        fixture.backend.inject_fault(Fault::Error(error));
        fixture.get("/v1/products/phone").await.assert_problem(503, "unavailable");
    }
    fixture.backend.inject_fault(Fault::Error(SubmitError::Overloaded));
    fixture.get("/v1/products/phone").await.assert_problem(503, "overloaded");
    fixture.backend.inject_fault(Fault::Refused(Refusal::NotReady));
    fixture.get("/v1/products/phone").await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn hanging_backend_times_out() {
    let config =
        gateway::Config { request_timeout: Duration::from_millis(20), ..test_config(BuyerAuth::Open) };
    let fixture = GatewayFixture::new(config).with_phone_product().await;
    fixture.backend.inject_fault(Fault::Hang);
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(504, "outcome_unknown");
    fixture.backend.inject_fault(Fault::Hang);
    fixture.get("/v1/products/phone").await.assert_problem(503, "unavailable");
    fixture.backend.inject_fault(Fault::Hang);
    fixture.get("/v1/cluster").bearer_token(VIEWER_TOKEN).await.assert_problem(503, "unavailable");
}

#[tokio::test]
async fn panic_returns_500_and_is_counted() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.backend.inject_fault(Fault::Panic);
    let response = fixture.reservation_request("phone", "b-1", "k", 1).await;
    response.assert_problem(500, "internal_error");
    assert!(!response.text().contains("injected panic"));
    fixture.backend.inject_fault(Fault::Panic);
    fixture.get("/v1/products/phone").await.assert_problem(500, "internal_error");
    fixture.assert_metric("flashsale_http_request_panics_total 2").await;
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn mismatched_backend_response_is_an_error() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let product = fixture.backend.product_view("phone");
    fixture.backend.inject_fault(Fault::Response(ShardResponse::Product(Box::new(product), false)));
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(500, "internal_error");
    fixture.backend.inject_fault(Fault::Response(ShardResponse::Empty));
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(404, "not_found");
}
