//! Tests how the simulator selects a Stripe API version, and how the versions differ.

use simulator::DEFAULT_API_VERSION_NAME;

use crate::client::TestClient;
use crate::fixture::{INTENT_PARAMS, SimulatorFixture};
use crate::webhook_receiver::WebhookReceiver;

const DAHLIA_VERSION: &str = "2026-08-26.dahlia";
const ENDIVE_VERSION: &str = "2026-10-28.endive";
const MINIMAL_PARAMS: &[(&str, &str)] = &[("amount", "2000"), ("currency", "usd")];
const METHOD_TYPES_PARAM: (&str, &str) = ("payment_method_types[]", "card");
const ALLOWED_TYPES_PARAM: (&str, &str) = ("allowed_payment_method_types[]", "card");

fn client_with_version(client: &TestClient, version: &str) -> TestClient {
    client.with_header("stripe-version", version)
}

#[tokio::test]
async fn response_echoes_requested_or_default_version() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for version in [DEFAULT_API_VERSION_NAME, ENDIVE_VERSION] {
        let response = client_with_version(&client, version).get_ok("/v1/events").await;
        assert_eq!(response.header("stripe-version"), Some(version));
    }
    let response = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(response.header("stripe-version"), Some(DEFAULT_API_VERSION_NAME));
    let refused =
        client_with_version(&client, ENDIVE_VERSION).get("/v1/events/evt_none").await.assert_status(404);
    assert_eq!(
        refused.header("stripe-version"),
        Some(ENDIVE_VERSION),
        "error responses also carry the version"
    );
}

#[tokio::test]
async fn unsupported_version_is_rejected_without_effect() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client().with_idempotency_key("same");
    for version in ["yesterday", "2025-09-30.acacia", "2024-06-20", "2025-9-30.clover", "\u{e4}"] {
        let refused = client_with_version(&client, version)
            .post("/v1/payment_intents", INTENT_PARAMS)
            .await
            .assert_status(400);
        assert_eq!(refused.str_at("/error/type"), "invalid_request_error");
        assert!(refused.str_at("/error/message").contains(version), "{}", refused.text);
        assert!(refused.header("request-id").is_some_and(|id| id.starts_with("req_")));
    }
    // The errors were not stored under the idempotency key, so this request is executed and not replayed.
    let created = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(created.header("idempotent-replayed"), None);
    let listed = fixture.client().get_ok("/v1/payment_intents").await;
    assert_eq!(listed.body["data"].as_array().map(Vec::len), Some(1));
}

#[tokio::test]
async fn payment_method_parameters_depend_on_version() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let create = async |version, extra_params: &[(&str, &str)]| {
        client_with_version(&client, version)
            .post("/v1/payment_intents", &[MINIMAL_PARAMS, extra_params].concat())
            .await
    };
    for version in [DEFAULT_API_VERSION_NAME, DAHLIA_VERSION] {
        let explicit = create(version, &[METHOD_TYPES_PARAM]).await.assert_status(200);
        assert!(explicit.body["allowed_payment_method_types"].is_null());
    }
    let removed_error_code = "payment_method_types_no_longer_supported";
    let refused = create(ENDIVE_VERSION, &[METHOD_TYPES_PARAM]).await.assert_error(400, removed_error_code);
    assert_eq!(refused.str_at("/error/param"), "payment_method_types");
    let id = create(ENDIVE_VERSION, &[]).await.assert_status(200).id();
    let path = format!("/v1/payment_intents/{id}");
    client_with_version(&client, ENDIVE_VERSION)
        .post(&path, &[METHOD_TYPES_PARAM])
        .await
        .assert_error(400, removed_error_code);
    client_with_version(&client, DAHLIA_VERSION).post_ok(&path, &[METHOD_TYPES_PARAM]).await;

    create(DEFAULT_API_VERSION_NAME, &[ALLOWED_TYPES_PARAM]).await.assert_error(400, "parameter_unknown");
    create(DAHLIA_VERSION, &[ALLOWED_TYPES_PARAM, METHOD_TYPES_PARAM]).await.assert_status(400);
    create(DAHLIA_VERSION, &[ALLOWED_TYPES_PARAM, ("automatic_payment_methods[enabled]", "true")])
        .await
        .assert_status(400);
    create(ENDIVE_VERSION, &[("allowed_payment_method_types[]", "sepa_debit")]).await.assert_status(400);
    for version in [DAHLIA_VERSION, ENDIVE_VERSION] {
        let allowed_type_params = [("allowed_payment_method_types[]", "sepa_debit"), ALLOWED_TYPES_PARAM];
        let payment_params =
            [&allowed_type_params[..], &[("payment_method", "pm_card_visa"), ("confirm", "true")]].concat();
        let paid_intent = create(version, &payment_params).await.assert_status(200);
        assert_eq!(
            (paid_intent.str_at("/allowed_payment_method_types/0"), paid_intent.str_at("/status")),
            ("card", "succeeded")
        );
    }
}

#[tokio::test]
async fn events_use_endpoint_or_account_version() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let (mut unpinned_receiver, mut pinned_receiver) =
        (WebhookReceiver::new().await, WebhookReceiver::new().await);
    let subscribe = async |url: &str, extra_params: &[(&str, &str)]| {
        let form = [&[("url", url), ("enabled_events[]", "payment_intent.created")], extra_params].concat();
        client.post("/v1/webhook_endpoints", &form).await
    };
    subscribe(&unpinned_receiver.url, &[]).await.assert_status(200);
    let endpoint =
        subscribe(&pinned_receiver.url, &[("api_version", DAHLIA_VERSION)]).await.assert_status(200);
    assert_eq!(endpoint.str_at("/api_version"), DAHLIA_VERSION);
    let refused =
        subscribe(&pinned_receiver.url, &[("api_version", "2025-09-30.acacia")]).await.assert_status(400);
    assert_eq!(refused.str_at("/error/param"), "api_version");

    // The version of the request that caused an event does not affect the event's version.
    client_with_version(&client, ENDIVE_VERSION).post_ok("/v1/payment_intents", MINIMAL_PARAMS).await;
    let (delivery, pinned_delivery) = (unpinned_receiver.next().await, pinned_receiver.next().await);
    assert_eq!(delivery.event_id(), pinned_delivery.event_id());
    assert_eq!(delivery.event["api_version"], DEFAULT_API_VERSION_NAME);
    assert_eq!(pinned_delivery.event["api_version"], DAHLIA_VERSION);
    let retrieved = client_with_version(&client, ENDIVE_VERSION)
        .get_ok(&format!("/v1/events/{}", delivery.event_id()))
        .await;
    assert_eq!(
        retrieved.str_at("/api_version"),
        DEFAULT_API_VERSION_NAME,
        "event keeps its original version"
    );
}
