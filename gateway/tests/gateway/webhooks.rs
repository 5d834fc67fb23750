//! Inbound webhooks from the payment provider.

use axum::body::Body;
use gateway::port::{ProviderWebhookError, ProviderWebhookOutcome};
use gateway::{BuyerAuth, Config};
use serde_json::json;

use crate::client::TestResponse;
use crate::fixture::{Fixture, VIEWER, config, open_mode};
use crate::stalled::StalledRequests;

const PATH: &str = "/v1/webhooks/stripe";
/// JSON with unusual formatting. The signature covers the exact bytes, so they must reach the backend
/// unchanged.
const BODY: &[u8] = b"{ \"id\" :\t\"evt_1\",\"\xc3\xa9\": [1.0] }\n";

async fn deliver(shop: &Fixture) -> TestResponse {
    shop.post(PATH).header("Stripe-Signature", "t=1,v1=ab").body(Body::from(BODY)).send().await
}

async fn is_counted_once(shop: &Fixture, outcome: &str) -> bool {
    let metrics = shop.get("/metrics").token(VIEWER).send().await;
    metrics.text().contains(&format!("flashsale_webhooks_total{{outcome=\"{outcome}\"}} 1"))
}

#[tokio::test]
async fn body_is_forwarded_unchanged() {
    let shop = open_mode();
    let response = deliver(&shop).await;
    assert_eq!((response.status, response.text()), (200, ""));
    let received = shop.backend.with_provider(|provider| std::mem::take(&mut provider.received));
    assert_eq!(received, [("t=1,v1=ab".to_owned(), BODY.into())]);
    assert!(is_counted_once(&shop, "taken").await);
}

#[tokio::test]
async fn invalid_signature_is_refused_and_counted() {
    let shop = open_mode();
    let reason = "the signature was made with another secret".to_owned();
    shop.backend
        .with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::Invalid { reason }));
    deliver(&shop).await.assert_detail(400, "invalid_request", &["another secret"]);
    assert!(is_counted_once(&shop, "refused").await);
}

#[tokio::test]
async fn unsigned_event_is_not_forwarded() {
    let shop = open_mode();
    let unsigned = shop.post(PATH).body(Body::from(BODY)).send().await;
    unsigned.assert_detail(400, "invalid_request", &["Stripe-Signature"]);
    assert!(shop.backend.with_provider(|provider| provider.received.is_empty()));
    assert!(is_counted_once(&shop, "refused").await);
}

#[tokio::test]
async fn unrecorded_event_returns_503() {
    let shop = open_mode();
    shop.backend.with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::Unavailable));
    deliver(&shop).await.assert_problem(503, "unavailable");
    assert!(is_counted_once(&shop, "unavailable").await);
}

#[tokio::test]
async fn webhook_body_limit_exceeds_api_body_limit() {
    let shop = open_mode();
    let long = vec![b'x'; 200_000];
    let response =
        shop.post(PATH).header("Stripe-Signature", "t=1,v1=ab").body(Body::from(long)).send().await;
    assert_eq!(response.status, 200);
}

#[tokio::test]
async fn oversized_event_is_refused() {
    let shop = open_mode();
    let long = vec![b'x'; 300_000];
    let response =
        shop.post(PATH).header("Stripe-Signature", "t=1,v1=ab").body(Body::from(long)).send().await;
    response.assert_problem(413, "invalid_request");
    assert!(is_counted_once(&shop, "refused").await);
}

#[tokio::test]
async fn truncated_event_is_refused_and_counted() {
    let shop = open_mode();
    let broken = futures_util::stream::iter([Ok("{"), Err(std::io::Error::other("gone"))]);
    let event = shop.post(PATH).header("Stripe-Signature", "t=1,v1=ab").body(Body::from_stream(broken));
    event.send().await.assert_problem(400, "invalid_request");
    assert!(is_counted_once(&shop, "refused").await);
}

#[tokio::test]
async fn unknown_and_ignored_events_return_200_and_are_counted() {
    for (result, outcome) in
        [(ProviderWebhookOutcome::UnknownPayment, "unknown"), (ProviderWebhookOutcome::Ignored, "ignored")]
    {
        let shop = open_mode();
        shop.backend.with_provider(|provider| provider.webhook_result = Ok(result));
        assert_eq!(deliver(&shop).await.status, 200);
        assert!(is_counted_once(&shop, outcome).await);
    }
}

#[tokio::test]
async fn stalled_webhooks_do_not_block_other_clients() {
    let shop = Fixture::new(Config { in_flight_max: 1, ..config(BuyerAuth::Open) });
    shop.put_product("phone", json!({})).await.assert_status(201);
    let request_from = |address| shop.post(PATH).client_ip(address).header("Stripe-Signature", "t=1,v1=ab");
    let mut stalled = StalledRequests::new();
    for _ in 0..256 {
        stalled.send(request_from("203.0.113.7")).await;
    }
    request_from("203.0.113.7").body(Body::from(BODY)).send().await.assert_problem(503, "overloaded");
    assert_eq!(request_from("203.0.113.8").body(Body::from(BODY)).send().await.status, 200);
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_status(201);
}

#[tokio::test]
async fn webhook_returns_404_without_provider() {
    let shop = open_mode();
    shop.backend.with_provider(|provider| provider.webhook_result = Err(ProviderWebhookError::NotConfigured));
    deliver(&shop).await.assert_problem(404, "not_found");
}
