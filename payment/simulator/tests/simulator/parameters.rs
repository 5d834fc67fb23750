//! Tests of request parameter validation. A validation error names the offending parameter and is not stored
//! under the request's idempotency key.

use serde_json::json;

use crate::fixture::{INTENT_PARAMS, SimulatorFixture, authorize_and_capture, create_intent};
use crate::webhook_receiver::WebhookReceiver;

#[tokio::test]
async fn errors_name_the_invalid_parameter() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let keyed_client = client.with_idempotency_key("same");
    for (form, code, param) in [
        (&[("currency", "usd")][..], "parameter_missing", "amount"),
        (&[("amount", "100")], "parameter_missing", "currency"),
        (&[("amount", "ten"), ("currency", "usd")], "parameter_invalid_integer", "amount"),
        (&[("amount", "0"), ("currency", "usd")], "parameter_invalid_integer", "amount"),
        (&[("amount", ""), ("currency", "usd")], "parameter_invalid_empty", "amount"),
        (&[("amount", "49"), ("currency", "usd")], "amount_too_small", "amount"),
        (&[("amount", "49"), ("currency", "krw")], "amount_too_small", "amount"),
        (&[("amount", "1000000000000"), ("currency", "usd")], "amount_too_large", "amount"),
        (
            &[("amount", "100"), ("currency", "usd"), ("receipt_email", "ann")],
            "email_invalid",
            "receipt_email",
        ),
        (&[("amount", "100"), ("currency", "usd"), ("return_url", "/back")], "url_invalid", "return_url"),
        (&[("amount", "999"), ("currency", "thb")], "amount_too_small", "amount"),
        (&[("amount", "1000000000000"), ("currency", "idr")], "amount_too_large", "amount"),
        (&[("amount", "100"), ("currency", "usd"), ("amounts", "1")], "parameter_unknown", "amounts"),
        (
            &[("amount", "100"), ("currency", "usd"), ("transfer_data[destination]", "a")],
            "parameter_unknown",
            "transfer_data",
        ),
        (
            &[("amount", "100"), ("currency", "usd"), ("payment_method_options[card][color]", "red")],
            "parameter_unknown",
            "payment_method_options[card][color]",
        ),
    ] {
        let refused = keyed_client.post("/v1/payment_intents", form).await.assert_error(400, code);
        assert_eq!(refused.str_at("/error/param"), param, "{form:?}");
        assert_eq!(refused.str_at("/error/type"), "invalid_request_error");
    }
    for (name, value) in [
        ("capture_method", "later"),
        ("currency", "xxx"),
        ("confirm", "maybe"),
        ("metadata", "text"),
        ("payment_method_types[]", "sepa_debit"),
        ("confirmation_method", "manual"),
        ("return_url", "http://shop.test"),
        ("expand[]", "customer.name"),
    ] {
        let form = [&[("amount", "100"), ("currency", "usd")][..], &[(name, value)]].concat();
        let refused = client.post("/v1/payment_intents", &form).await.assert_status(400);
        assert!(name.starts_with(refused.str_at("/error/param")), "{name}: {}", refused.text);
    }
    for (amount, currency) in [("1005", "kwd"), ("550", "isk")] {
        let refused = client
            .post("/v1/payment_intents", &[("amount", amount), ("currency", currency)])
            .await
            .assert_status(400);
        assert_eq!(refused.str_at("/error/param"), "amount", "{}", refused.text);
    }
    // None of the errors was stored under the key.
    keyed_client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
}

#[tokio::test]
async fn rejects_non_form_and_oversized_bodies() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let json_body_response = client
        .post_body("/v1/payment_intents", "application/json", "{}".into())
        .await
        .expect("POST request failed");
    assert!(json_body_response.assert_status(400).str_at("/error/message").contains("content type"));
    let oversized_body = format!("description={}", "x".repeat(100_000));
    let content_type = "application/x-www-form-urlencoded";
    client
        .post_body("/v1/payment_intents", content_type, oversized_body)
        .await
        .expect("POST request failed")
        .assert_status(413);
    let too_many_keys: Vec<(String, String)> =
        (0..51).map(|n| (format!("metadata[k{n}]"), "v".to_owned())).collect();
    let too_many_keys: Vec<(&str, &str)> =
        too_many_keys.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    let refused = create_intent(&client, &too_many_keys).await.assert_status(400);
    assert_eq!(refused.str_at("/error/param"), "metadata");
}

#[tokio::test]
async fn empty_metadata_unsets_all_keys() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
    let refund = client.post_ok("/v1/refunds", &[("payment_intent", &intent_id)]).await;
    let receiver = WebhookReceiver::new().await;
    let endpoint_form = [("url", receiver.url.as_str()), ("enabled_events[]", "charge.expired")];
    let endpoint = client.post_ok("/v1/webhook_endpoints", &endpoint_form).await;
    for path in [
        format!("/v1/payment_intents/{intent_id}"),
        format!("/v1/refunds/{}", refund.str_at("/id")),
        format!("/v1/webhook_endpoints/{}", endpoint.str_at("/id")),
    ] {
        client.post_ok(&path, &[("metadata[a]", "1"), ("metadata[b]", "2")]).await;
        let unchanged = client.post_ok(&path, &[]).await;
        assert_eq!(unchanged.body["metadata"], json!({ "a": "1", "b": "2" }), "{path}");
        client.post_ok(&path, &[("metadata", "")]).await;
        assert_eq!(client.get_ok(&path).await.body["metadata"], json!({}), "{path}");
    }
}

#[tokio::test]
async fn maximum_amount_depends_on_card_brand() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for (card, amount, status) in [
        ("pm_card_visa", "999999999999", 200),
        ("pm_card_amex", "999999999", 200),
        ("pm_card_amex", "1000000000", 400),
    ] {
        let form = [
            ("amount", amount),
            ("currency", "cop"),
            ("payment_method_types[]", "card"),
            ("payment_method", card),
            ("confirm", "true"),
        ];
        client.post("/v1/payment_intents", &form).await.assert_status(status);
    }
}

#[tokio::test]
async fn every_response_has_its_own_request_id() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let responses = [
        client.get_ok("/v1/events").await,
        client.get_ok("/_simulator/health").await,
        client.get("/v1/none").await.assert_status(404),
        client.with_header("stripe-version", "none").get("/v1/events").await.assert_status(400),
        fixture.client_with_key("").get("/v1/events").await.assert_status(401),
    ];
    let ids: std::collections::BTreeSet<_> = responses
        .iter()
        .filter_map(|response| response.header("request-id"))
        .filter(|id| id.starts_with("req_"))
        .collect();
    assert_eq!(ids.len(), responses.len());
}

#[tokio::test]
async fn post_without_content_type_is_refused_unless_it_is_a_bare_action() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let cancel = format!("/v1/payment_intents/{}/cancel", create_intent(&client, &[]).await.id());
    for (path, body) in
        [("/v1/customers", ""), ("/v1/customers", "name=Ann"), (&cancel, "cancellation_reason=abandoned")]
    {
        let refused = client.post_untyped(path, body).await.assert_status(400);
        assert!(refused.text.contains("content type"), "{}", refused.text);
    }
    client.post_untyped(&cancel, "").await.assert_status(200);
}
