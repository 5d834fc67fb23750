//! Tests how the Stripe simulator handles idempotency keys.

use std::time::{Duration, Instant};

use crate::fixture::{INTENT_PARAMS, SimulatorFixture, create_intent};

#[tokio::test]
async fn same_key_replays_response() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client().with_idempotency_key("order-1");
    let first = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(first.header("idempotent-replayed"), None);
    assert_eq!(first.header("idempotency-key"), Some("order-1"));
    assert_eq!(first.header("original-request"), first.header("request-id"));
    let reordered: Vec<(&str, &str)> = INTENT_PARAMS.iter().rev().copied().collect();
    let second = client.post_ok("/v1/payment_intents", &reordered).await;
    assert_eq!(second.text, first.text);
    assert_eq!(second.header("idempotent-replayed"), Some("true"));
    assert_eq!(second.header("original-request"), first.header("request-id"));
    assert_ne!(second.header("request-id"), first.header("request-id"));
    assert_eq!(fixture.simulator.audit().accounts[0].intents.len(), 1);
}

#[tokio::test]
async fn key_reuse_with_different_request_fails() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client().with_idempotency_key("order-1");
    let first = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    let other_params = [INTENT_PARAMS, &[("description", "more")]].concat();
    let refused = client.post("/v1/payment_intents", &other_params).await.assert_status(400);
    assert_eq!(refused.str_at("/error/type"), "idempotency_error");
    let path = format!("/v1/payment_intents/{}/cancel", first.str_at("/id"));
    assert_eq!(client.post(&path, &[]).await.assert_status(400).str_at("/error/type"), "idempotency_error");
    let other_account_client =
        fixture.client_with_key("sk_test_flashsale_0002").with_idempotency_key("order-1");
    let created = other_account_client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_ne!(created.str_at("/id"), first.str_at("/id"), "keys are scoped to an account");
}

#[tokio::test]
async fn execution_errors_are_replayed() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client().with_idempotency_key("order-1");
    let form = [INTENT_PARAMS, &[("payment_method", "pm_card_chargeDeclined"), ("confirm", "true")]].concat();
    let first = client.post("/v1/payment_intents", &form).await.assert_error(402, "card_declined");
    let second = client.post("/v1/payment_intents", &form).await.assert_error(402, "card_declined");
    assert_eq!((first.text, Some("true")), (second.text.clone(), second.header("idempotent-replayed")));
    assert_eq!(fixture.simulator.audit().accounts[0].intents[0].charges.len(), 1);
}

#[tokio::test]
async fn key_expires_after_a_day() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client().with_idempotency_key("order-1");
    let first = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    fixture.advance_secs(24 * 60 * 60 - 1);
    let replayed = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(replayed.str_at("/id"), first.str_at("/id"));
    fixture.advance_secs(1);
    let after_expiry = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_ne!(after_expiry.str_at("/id"), first.str_at("/id"));
}

#[tokio::test]
async fn concurrent_duplicate_gets_conflict() {
    let fixture = SimulatorFixture::with_faults(
        "[[fault]]\nkind = \"delay_before\"\nmilliseconds = 3600000\ntimes = 1",
    )
    .await;
    let client = fixture.client().with_idempotency_key("order-1");
    let first_request_task = {
        let client = client.clone();
        tokio::spawn(async move {
            client.try_post("/v1/payment_intents", INTENT_PARAMS).await.map(|response| response.status)
        })
    };
    // Wait until the one-hour delay has caught the first request. That request then stays in flight until the
    // simulator stops.
    let deadline = Instant::now() + Duration::from_secs(20);
    while fixture.simulator.fault_counts() != [1] {
        assert!(Instant::now() < deadline, "first request never arrived");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    client.post("/v1/payment_intents", INTENT_PARAMS).await.assert_error(409, "idempotency_key_in_use");
    fixture.simulator.shutdown().await;
    assert!(
        first_request_task.await.expect("request task panicked").is_err(),
        "request interrupted by shutdown should get no response"
    );
}

#[tokio::test]
async fn key_length_is_limited_and_get_requests_ignore_keys() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    create_intent(&client.with_idempotency_key(&"k".repeat(256)), &[]).await.assert_status(400);
    create_intent(&client.with_idempotency_key(&"k".repeat(255)), &[]).await.assert_status(200);
    let keyed_client = client.with_idempotency_key("read");
    let first = keyed_client.get_ok("/v1/payment_intents").await;
    client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    let second = keyed_client.get_ok("/v1/payment_intents").await;
    assert_ne!(first.text, second.text);
}
