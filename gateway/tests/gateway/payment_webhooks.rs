//! Inbound webhooks from the payment provider.

use axum::body::Body;
use gateway::backend_api::{ProviderWebhookError, ProviderWebhookOutcome};
use gateway::{BuyerAuth, Config};
use tokio::task::JoinSet;

use crate::client::TestRequest;
use crate::fixture::{GatewayFixture, gateway_without_buyer_auth, test_config};

const WEBHOOK_PATH: &str = "/v1/webhooks/stripe";
/// JSON with unusual formatting. The signature covers the exact bytes, so they must reach the backend
/// unchanged.
const EVENT_BODY: &[u8] = b"{ \"id\" :\t\"evt_1\",\"\xc3\xa9\": [1.0] }\n";

fn signed_event_request(fixture: &GatewayFixture, body: impl Into<Body>) -> TestRequest {
    fixture.post(WEBHOOK_PATH).header("Stripe-Signature", "t=1,v1=ab").body(body.into())
}

async fn assert_counted_once(fixture: &GatewayFixture, outcome: &str) {
    fixture.assert_metric(&format!("flashsale_webhooks_total{{outcome=\"{outcome}\"}} 1")).await;
}

#[tokio::test]
async fn body_is_forwarded_unchanged() {
    let fixture = gateway_without_buyer_auth();
    let response = signed_event_request(&fixture, EVENT_BODY).await;
    assert_eq!((response.status, response.text()), (200, ""));
    let received = fixture.backend.with_provider(|provider| std::mem::take(&mut provider.received_webhooks));
    assert_eq!(received, [("t=1,v1=ab".to_owned(), EVENT_BODY.into())]);
    assert_counted_once(&fixture, "taken").await;
}

#[tokio::test]
async fn invalid_signature_is_refused_and_counted() {
    let fixture = gateway_without_buyer_auth();
    let reason = "the signature was made with another secret".to_owned();
    fixture
        .backend
        .with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::Invalid { reason }));
    signed_event_request(&fixture, EVENT_BODY).await.assert_invalid_request(&["another secret"]);
    assert_counted_once(&fixture, "refused").await;
}

#[tokio::test]
async fn unsigned_event_is_not_forwarded() {
    let fixture = gateway_without_buyer_auth();
    let unsigned = fixture.post(WEBHOOK_PATH).body(Body::from(EVENT_BODY)).await;
    unsigned.assert_invalid_request(&["Stripe-Signature"]);
    assert!(fixture.backend.with_provider(|provider| provider.received_webhooks.is_empty()));
    assert_counted_once(&fixture, "refused").await;
}

#[tokio::test]
async fn webhook_returns_503_if_backend_is_unavailable() {
    let fixture = gateway_without_buyer_auth();
    fixture
        .backend
        .with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::Unavailable));
    signed_event_request(&fixture, EVENT_BODY).await.assert_problem(503, "unavailable");
    assert_counted_once(&fixture, "unavailable").await;
}

#[tokio::test]
async fn webhook_body_limit_exceeds_api_body_limit() {
    let fixture = gateway_without_buyer_auth();
    let large_body = vec![b'x'; 200_000];
    let response = signed_event_request(&fixture, large_body).await;
    assert_eq!(response.status, 200);
}

#[tokio::test]
async fn oversized_event_is_refused() {
    let fixture = gateway_without_buyer_auth();
    let oversized_body = vec![b'x'; 300_000];
    let response = signed_event_request(&fixture, oversized_body).await;
    response.assert_problem(413, "invalid_request");
    assert_counted_once(&fixture, "refused").await;
}

#[tokio::test]
async fn truncated_event_is_refused_and_counted() {
    let fixture = gateway_without_buyer_auth();
    let truncated_stream = futures_util::stream::iter([Ok("{"), Err(std::io::Error::other("gone"))]);
    let event = signed_event_request(&fixture, Body::from_stream(truncated_stream));
    event.await.assert_problem(400, "invalid_request");
    assert_counted_once(&fixture, "refused").await;
}

#[tokio::test]
async fn unknown_and_ignored_events_return_200_and_are_counted() {
    for (result, outcome) in
        [(ProviderWebhookOutcome::UnknownPayment, "unknown"), (ProviderWebhookOutcome::Ignored, "ignored")]
    {
        let fixture = gateway_without_buyer_auth();
        fixture.backend.with_provider(|provider| provider.webhook_result = Ok(result));
        assert_eq!(signed_event_request(&fixture, EVENT_BODY).await.status, 200);
        assert_counted_once(&fixture, outcome).await;
    }
}

#[tokio::test]
async fn stalled_webhooks_do_not_block_other_clients() {
    let fixture = GatewayFixture::new(Config { in_flight_max: 1, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let request_from = |address| signed_event_request(&fixture, EVENT_BODY).client_ip(address);
    let mut stalled_requests = JoinSet::new();
    for _ in 0..256 {
        request_from("203.0.113.7").send_with_stalled_body(&mut stalled_requests).await;
    }
    request_from("203.0.113.7").await.assert_problem(503, "overloaded");
    assert_eq!(request_from("203.0.113.8").await.status, 200);
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn webhook_returns_404_without_provider() {
    let fixture = gateway_without_buyer_auth();
    fixture
        .backend
        .with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::NotConfigured));
    signed_event_request(&fixture, EVENT_BODY).await.assert_problem(404, "not_found");
}
