//! Tests the lifecycle of a payment intent in the Stripe simulator.

use crate::client::TestClient;
use crate::fixture::{CLOCK_START_MS, INTENT_PARAMS, SimulatorFixture, authorize, authorize_and_capture};

#[tokio::test]
async fn confirmed_intent_can_be_partially_captured_only_once() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let created = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(created.str_at("/status"), "requires_payment_method");
    assert_eq!(created.str_at("/object"), "payment_intent");
    assert_eq!(created.int_at("/created"), CLOCK_START_MS / 1_000);
    let path = format!("/v1/payment_intents/{}", created.str_at("/id"));
    let confirm = [("payment_method", "pm_card_visa"), ("expand[]", "latest_charge")];
    let authorized = client.post_ok(&format!("{path}/confirm"), &confirm).await;
    assert_eq!(
        (authorized.str_at("/status"), authorized.int_at("/amount_capturable")),
        ("requires_capture", 2000)
    );
    assert_eq!(authorized.body.pointer("/latest_charge/captured"), Some(&false.into()));
    let capture_before = authorized.int_at("/latest_charge/payment_method_details/card/capture_before");
    assert_eq!(capture_before, CLOCK_START_MS / 1_000 + 7 * 24 * 60 * 60);
    client
        .post(&format!("{path}/capture"), &[("amount_to_capture", "2001")])
        .await
        .assert_error(400, "amount_too_large");
    let capture = client.post_ok(&format!("{path}/capture"), &[("amount_to_capture", "1500")]).await;
    assert_eq!((capture.str_at("/status"), capture.int_at("/amount_received")), ("succeeded", 1500));
    assert_eq!(capture.int_at("/amount_capturable"), 0);
    let second_capture = client
        .post(&format!("{path}/capture"), &[])
        .await
        .assert_error(400, "payment_intent_unexpected_state");
    assert_eq!(second_capture.str_at("/error/payment_intent/status"), "succeeded");
    client.post(&format!("{path}/cancel"), &[]).await.assert_error(400, "payment_intent_unexpected_state");
    client.post(&format!("{path}/confirm"), &[]).await.assert_error(400, "payment_intent_unexpected_state");
}

#[tokio::test]
async fn automatic_capture_succeeds_immediately() {
    let fixture = SimulatorFixture::new().await;
    let form = [
        ("amount", "500"),
        ("currency", "EUR"),
        ("payment_method", "pm_card_mastercard"),
        ("confirm", "true"),
        ("automatic_payment_methods[enabled]", "true"),
        ("automatic_payment_methods[allow_redirects]", "never"),
    ];
    let paid = fixture.client().post_ok("/v1/payment_intents", &form).await;
    assert_eq!((paid.str_at("/status"), paid.int_at("/amount_received")), ("succeeded", 500));
    assert_eq!((paid.str_at("/currency"), paid.str_at("/capture_method")), ("eur", "automatic_async"));
}

#[tokio::test]
async fn automatic_payment_methods_require_return_url() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let form =
        [("amount", "500"), ("currency", "usd"), ("payment_method", "pm_card_visa"), ("confirm", "true")];
    let refused = client.post("/v1/payment_intents", &form).await.assert_status(400);
    assert!(refused.str_at("/error/message").contains("return_url"));
    let with_return_url = [&form[..], &[("return_url", "http://shop.test/back")]].concat();
    client.post_ok("/v1/payment_intents", &with_return_url).await;
    assert_eq!(
        fixture.simulator.audit().accounts[0].intents.len(),
        1,
        "invalid confirmation should not create an intent"
    );
}

#[tokio::test]
async fn decline_reports_code_and_allows_retry() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for (card, code, decline_code) in [
        ("pm_card_visa_chargeDeclined", "card_declined", "generic_decline"),
        ("pm_card_chargeDeclined", "card_declined", "generic_decline"),
        ("pm_card_visa_chargeDeclinedInsufficientFunds", "card_declined", "insufficient_funds"),
        ("pm_card_visa_chargeDeclinedLostCard", "card_declined", "lost_card"),
        ("pm_card_chargeDeclinedExpiredCard", "expired_card", "expired_card"),
    ] {
        let declined = authorize(&client, card).await.assert_error(402, code);
        assert_eq!(declined.str_at("/error/type"), "card_error");
        assert_eq!(declined.str_at("/error/decline_code"), decline_code);
        assert_eq!(declined.str_at("/error/payment_method/id"), card);
        let id = declined.str_at("/error/payment_intent/id").to_owned();
        let intent = client.get_ok(&format!("/v1/payment_intents/{id}?expand[]=latest_charge")).await;
        assert_eq!(intent.str_at("/status"), "requires_payment_method");
        assert_eq!(intent.str_at("/last_payment_error/decline_code"), decline_code);
        assert_eq!(intent.str_at("/latest_charge/status"), "failed");
        assert!(intent.body["payment_method"].is_null());
        let valid_card = [("payment_method", "pm_card_visa")];
        let paid = client.post_ok(&format!("/v1/payment_intents/{id}/confirm"), &valid_card).await;
        assert_eq!(paid.str_at("/status"), "requires_capture");
        assert!(paid.body["last_payment_error"].is_null());
    }
}

#[tokio::test]
async fn intent_can_be_cancelled_in_every_non_final_status() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let with_card = [INTENT_PARAMS, &[("payment_method", "pm_card_visa")]].concat();
    let without_card = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    let unconfirmed = client.post_ok("/v1/payment_intents", &with_card).await;
    let requires_action = authorize(&client, "pm_card_authenticationRequired").await.assert_status(200);
    let authorized = authorize(&client, "pm_card_visa").await.assert_status(200);
    let expected =
        ["requires_payment_method", "requires_confirmation", "requires_action", "requires_capture"];
    for (intent, status) in [without_card, unconfirmed, requires_action, authorized].iter().zip(expected) {
        assert_eq!(intent.str_at("/status"), status);
        let path = format!("/v1/payment_intents/{}/cancel", intent.str_at("/id"));
        let reason = [("cancellation_reason", "abandoned"), ("expand[]", "latest_charge")];
        let cancelled = client.post_ok(&path, &reason).await;
        assert_eq!(
            (cancelled.str_at("/status"), cancelled.str_at("/cancellation_reason")),
            ("canceled", "abandoned")
        );
        assert_eq!(cancelled.int_at("/amount_capturable"), 0);
        if status == "requires_capture" {
            let charge = &cancelled.body["latest_charge"];
            assert_eq!((&charge["refunded"], &charge["amount_refunded"]), (&false.into(), &0.into()));
        }
        client.post(&path, &[]).await.assert_error(400, "payment_intent_unexpected_state");
    }
    let refunds = client.get_ok("/v1/events?type=charge.refunded").await;
    assert_eq!(refunds.body["data"], serde_json::json!([]), "releasing an authorization is not a refund");
}

#[tokio::test]
async fn authorization_expires_after_a_week() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize(&client, "pm_card_visa").await.assert_status(200).id();
    let path = format!("/v1/payment_intents/{id}");
    fixture.advance_secs(7 * 24 * 60 * 60 - 1);
    assert_eq!(client.get_ok(&path).await.str_at("/status"), "requires_capture");
    fixture.advance_secs(1);
    let expired = client.get_ok(&path).await;
    assert_eq!((expired.str_at("/status"), expired.str_at("/cancellation_reason")), ("canceled", "expired"));
    client.post(&format!("{path}/capture"), &[]).await.assert_error(400, "charge_expired_for_capture");
}

#[tokio::test]
async fn amount_is_updatable_only_before_authorization() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let form = [INTENT_PARAMS, &[("metadata[a]", "1"), ("metadata[b]", "2")]].concat();
    let created = client.post_ok("/v1/payment_intents", &form).await;
    let path = format!("/v1/payment_intents/{}", created.str_at("/id"));
    let change =
        [("amount", "900"), ("metadata[a]", ""), ("metadata[c]", "3"), ("payment_method", "pm_card_visa")];
    let changed = client.post_ok(&path, &change).await;
    assert_eq!((changed.int_at("/amount"), changed.str_at("/status")), (900, "requires_confirmation"));
    assert_eq!(changed.body["metadata"], serde_json::json!({ "b": "2", "c": "3" }));
    client.post_ok(&format!("{path}/confirm"), &[]).await;
    client.post(&path, &[("amount", "901")]).await.assert_error(400, "payment_intent_unexpected_state");
    client.post_ok(&path, &[("description", "shoes")]).await;
}

async fn assert_not_found(client: &TestClient, path: &str, param: &str) {
    let response = client.get(path).await.assert_error(404, "resource_missing");
    assert_eq!(response.str_at("/error/param"), param);
}

#[tokio::test]
async fn unknown_objects_and_routes_are_not_found() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    assert_not_found(&client, "/v1/payment_intents/pi_none", "intent").await;
    assert_not_found(&client, "/v1/charges/ch_none", "id").await;
    assert_not_found(&client, "/v1/refunds/re_none", "refund").await;
    assert_not_found(&client, "/v1/events/evt_none", "id").await;
    assert_not_found(&client, "/v1/payment_methods/pm_none", "payment_method").await;
    authorize(&client, "pm_none").await.assert_error(400, "resource_missing");
    let other_account = fixture.client_with_key("sk_test_flashsale_0002");
    let id = authorize_and_capture(&client, "pm_card_visa").await;
    assert_not_found(&other_account, &format!("/v1/payment_intents/{id}"), "intent").await;
    client.get("/v1/customers").await.assert_status(404);
    client.get("/v2/core/events").await.assert_status(404);
}
