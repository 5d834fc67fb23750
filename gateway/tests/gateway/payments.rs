//! Tests the HTTP endpoints for paying through the payment provider.

use engine::saga::ProviderResult;
use engine::{IntentId, NextAction, ProviderErrorCode};
use serde_json::{Value, json};

use crate::client::TestResponse;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth,
    service_auth_gateway,
};

pub(crate) async fn gateway_with_provider_product() -> GatewayFixture {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "payment": "provider", "hold_seconds": 600 })).await;
    fixture
}

async fn pay(
    fixture: &GatewayFixture,
    reservation_id: &str,
    idempotency_key: &str,
    card: &str,
) -> TestResponse {
    let body = json!({ "payment_method": card, "return_url": "https://shop.example/back" });
    fixture
        .post(&format!("/v1/reservations/{reservation_id}/payment"))
        .buyer("b-1")
        .idempotency_key(idempotency_key)
        .json(&body)
        .await
}

async fn purchase(fixture: &GatewayFixture, product: &str, body: Value) -> TestResponse {
    fixture
        .post(&format!("/v1/products/{product}/purchases"))
        .buyer("b-1")
        .idempotency_key("p")
        .json(&body)
        .await
}

async fn get_reservation(fixture: &GatewayFixture, id: &str) -> Value {
    fixture.get(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_status(200)
}

fn intent_created_result() -> ProviderResult {
    ProviderResult::Created(IntentId::new("pi_1").expect("valid intent id"))
}

fn decline_code(code: &str) -> ProviderErrorCode {
    ProviderErrorCode::new(code).expect("valid error code")
}

/// Creates a reservation with a payment intent at the provider and returns its id.
async fn start_payment(fixture: &GatewayFixture) -> String {
    let id = fixture.reserve("phone", "b-1").await;
    pay(fixture, &id, "pay-1", "pm_card_visa").await.assert_status(202);
    fixture.backend.report_provider_result(&id, ProviderResult::Started);
    fixture.backend.report_provider_result(&id, intent_created_result());
    id
}

/// Creates an order whose capture is pending, and returns the reservation id and the order id.
pub(crate) async fn authorize_payment(fixture: &GatewayFixture) -> (String, String) {
    let id = start_payment(fixture).await;
    fixture.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    let order =
        get_reservation(fixture, &id).await["order_id"].as_str().expect("`order_id` is set").to_owned();
    (id, order)
}

#[tokio::test]
async fn payment_mode_defaults_to_provider() {
    let fixture = gateway_without_buyer_auth();
    let mut body = crate::fixture::product_body(json!({}));
    body.as_object_mut().expect("JSON object").remove("payment");
    let put = fixture.put("/v1/products/phone").bearer_token(ADMIN_TOKEN).json(&body).await;
    assert_eq!(put.assert_status(201)["payment"], "provider");
}

#[tokio::test]
async fn payment_is_authorized_then_captured() {
    let fixture = gateway_with_provider_product().await;
    let id = fixture.reserve("phone", "b-1").await;
    assert_eq!(get_reservation(&fixture, &id).await["payment"], Value::Null);
    let started = pay(&fixture, &id, "pay-1", "pm_card_visa").await;
    let reservation = started.assert_status(202);
    assert_eq!((&reservation["status"], &reservation["order_id"]), (&json!("paying"), &Value::Null));
    let payment = &reservation["payment"];
    assert_eq!((&payment["status"], &payment["try"]), (&json!("queued"), &json!(1)));
    assert_eq!((&payment["next_action"], &payment["error"]), (&Value::Null, &Value::Null));
    assert!(payment["pay_by"].is_string());

    fixture.backend.report_provider_result(&id, ProviderResult::Started);
    fixture.backend.report_provider_result(&id, intent_created_result());
    assert_eq!(get_reservation(&fixture, &id).await["payment"]["status"], "processing");
    fixture.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    let paid = get_reservation(&fixture, &id).await;
    assert_eq!((&paid["status"], &paid["payment"]["status"]), (&json!("paid"), &json!("authorized")));
    let path = format!("/v1/orders/{}", paid["order_id"].as_str().expect("`order_id` is set"));
    let order = fixture.get(&path).buyer("b-1").await.assert_status(200);
    assert_eq!((&order["status"], &order["capture"]), (&json!("confirmed"), &json!("pending")));
    assert_eq!(order["payment_id"], "pi_1");
    fixture.backend.report_provider_result(&id, ProviderResult::Captured);
    assert_eq!(fixture.get(&path).buyer("b-1").await.assert_status(200)["capture"], "captured");
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 0, 1]);

    let retry = pay(&fixture, &id, "pay-1", "pm_card_visa").await;
    assert_eq!(retry.assert_status(202), reservation, "a retry returns the original response");
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    pay(&fixture, &id, "pay-1", "pm_card_mastercard").await.assert_problem(422, "idempotency_key_reused");
    let conflict = pay(&fixture, &id, "pay-2", "pm_card_visa").await.assert_problem(409, "conflict");
    assert_eq!(conflict["current_status"], "paid");
}

#[tokio::test]
async fn payment_can_be_retried_after_decline() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment(&fixture).await;
    pay(&fixture, &id, "pay-2", "pm_card_visa").await.assert_problem(409, "conflict");
    fixture.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_problem(409, "conflict");
    fixture.backend.report_provider_result(&id, ProviderResult::Declined(decline_code("insufficient_funds")));
    let declined = get_reservation(&fixture, &id).await;
    assert_eq!((&declined["status"], &declined["payment"]["status"]), (&json!("held"), &json!("declined")));
    let error = json!({ "code": "payment_declined", "decline_code": "insufficient_funds" });
    assert_eq!(declined["payment"]["error"], error);
    let second = pay(&fixture, &id, "pay-2", "pm_card_visa").await.assert_status(202);
    assert_eq!((&second["payment"]["try"], &second["payment"]["error"]), (&json!(2), &Value::Null));
}

/// Returns a `next_action` that the buyer completes with the provider's SDK.
fn sdk_next_action() -> Value {
    json!({ "type": "use_stripe_sdk", "use_stripe_sdk": { "stripe_js": "u" }, "client_secret": "pi_1_secret_2" })
}

/// Creates a reservation whose payment requires a buyer action and returns its id.
async fn start_payment_requiring_action(fixture: &GatewayFixture) -> String {
    let id = start_payment(fixture).await;
    let result = ProviderResult::ActionRequired(
        NextAction::new(&sdk_next_action().to_string()).expect("valid action"),
    );
    fixture.backend.report_provider_result(&id, result);
    id
}

#[tokio::test]
async fn next_action_is_passed_through_unchanged() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment_requiring_action(&fixture).await;
    let payment = &get_reservation(&fixture, &id).await["payment"];
    assert_eq!(
        (&payment["status"], &payment["next_action"]),
        (&json!("requires_action"), &sdk_next_action())
    );
    let listed = fixture.get("/v1/reservations").buyer("b-1").await.assert_status(200);
    assert_eq!(listed["data"][0]["payment"]["next_action"], sdk_next_action());
}

#[tokio::test]
async fn only_buyer_sees_next_action_details() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment_requiring_action(&fixture).await;
    let redacted = json!({ "type": "use_stripe_sdk" });
    for token in [VIEWER_TOKEN, SERVICE_TOKEN, ADMIN_TOKEN] {
        let reservation =
            fixture.get(&format!("/v1/reservations/{id}")).bearer_token(token).await.assert_status(200);
        assert_eq!(reservation["payment"]["next_action"], redacted, "{token}");
        for list_path in [
            "/v1/reservations",
            "/v1/products/phone/reservations",
            "/v1/products/phone/reservations?buyer_id=b-1",
        ] {
            let list = fixture.get(list_path).bearer_token(token).await.assert_status(200);
            assert_eq!(list["data"][0]["payment"]["next_action"], redacted, "{token}");
        }
    }
    fixture.get(&format!("/v1/reservations/{id}")).buyer("b-2").await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn service_acting_for_buyer_sees_next_action_details() {
    let fixture = service_auth_gateway();
    fixture.create_product("phone", json!({ "payment": "provider" })).await;
    let id = fixture.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}");
    let body = json!({ "payment_method": "pm_card_visa" });
    let pay = fixture
        .post(&format!("{path}/payment"))
        .bearer_token(SERVICE_TOKEN)
        .buyer("b-1")
        .idempotency_key("pay-1")
        .json(&body);
    pay.await.assert_status(202);
    for result in [ProviderResult::Started, intent_created_result()] {
        fixture.backend.report_provider_result(&id, result);
    }
    let result = ProviderResult::ActionRequired(
        NextAction::new(&sdk_next_action().to_string()).expect("valid action"),
    );
    fixture.backend.report_provider_result(&id, result);
    for (token, expected) in [
        (SERVICE_TOKEN, sdk_next_action()),
        (ADMIN_TOKEN, sdk_next_action()),
        (VIEWER_TOKEN, json!({ "type": "use_stripe_sdk" })),
    ] {
        for path in [path.as_str(), "/v1/reservations"] {
            let json = fixture.get(path).bearer_token(token).buyer("b-1").await.assert_status(200);
            let reservation = json.get("data").map_or(&json, |data| &data[0]);
            assert_eq!(reservation["payment"]["next_action"], expected, "{token} {path}");
        }
    }
}

#[tokio::test]
async fn failed_capture_cancels_order_and_restocks() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment(&fixture).await;
    fixture.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    fixture.backend.report_provider_result(&id, ProviderResult::CaptureFailed(decline_code("expired")));
    let orders = fixture.get("/v1/orders?status=cancelled").buyer("b-1").await.assert_status(200);
    assert_eq!(
        (&orders["data"][0]["status"], &orders["data"][0]["capture"]),
        (&json!("cancelled"), &json!("failed"))
    );
    let error = json!({ "code": "capture_failed", "decline_code": "expired" });
    assert_eq!(get_reservation(&fixture, &id).await["payment"]["error"], error);
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn purchase_reserves_and_pays() {
    let fixture = gateway_with_provider_product().await;
    let body = json!({ "quantity": 1, "payment_method": "pm_card_visa", "reference": "cart-1" });
    let bought = purchase(&fixture, "phone", body.clone()).await;
    let reservation = bought.assert_status(202);
    assert_eq!(
        (&reservation["status"], &reservation["payment"]["status"]),
        (&json!("paying"), &json!("queued"))
    );
    assert_eq!(bought.header("location"), Some(&*format!("/v1/reservations/{}", bought.string_field("id"))));
    let retry = purchase(&fixture, "phone", body).await;
    assert_eq!((retry.assert_status(202), retry.header("idempotent-replayed")), (reservation, Some("true")));
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn purchase_requires_payment_method_unless_free() {
    let fixture = gateway_with_provider_product().await;
    let response = purchase(&fixture, "phone", json!({ "quantity": 1 })).await;
    response.assert_invalid_request(&["`payment_method`"]);
    fixture.create_product("slot", json!({ "payment": "none" })).await;
    let response =
        purchase(&fixture, "slot", json!({ "quantity": 1, "payment_method": "pm_card_visa" })).await;
    assert_eq!(response.assert_status(201)["status"], "paid");
    assert_eq!(fixture.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn payment_requires_own_unexpired_reservation() {
    let fixture = gateway_with_provider_product().await;
    let id = fixture.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}/payment");
    let body = json!({ "payment_method": "pm_card_visa" });
    fixture.post(&path).buyer("b-2").idempotency_key("k").json(&body).await.assert_problem(404, "not_found");
    fixture.post(&path).buyer("b-1").json(&body).await.assert_problem(400, "idempotency_key_missing");
    fixture.backend.advance_secs(600);
    fixture
        .post(&path)
        .buyer("b-1")
        .idempotency_key("k")
        .json(&body)
        .await
        .assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn externally_paid_product_refuses_provider_payment() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let id = fixture.reserve("phone", "b-1").await;
    pay(&fixture, &id, "k", "pm_card_visa").await.assert_problem(409, "conflict");
}

#[tokio::test]
async fn provider_refund_is_pending_until_reported() {
    let fixture = gateway_with_provider_product().await;
    let (id, order) = authorize_payment(&fixture).await;
    fixture.backend.report_provider_result(&id, ProviderResult::Captured);
    let body = json!({ "amount": 900 });
    let created = fixture
        .post(&format!("/v1/orders/{order}/refunds"))
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("r")
        .json(&body)
        .await;
    assert_eq!(created.assert_status(202)["status"], "pending");
    let refund = created.string_field("id").parse().expect("valid id");
    fixture.backend.report_provider_result(
        &id,
        ProviderResult::RefundFailed(refund, decline_code("expired_or_canceled_card")),
    );
    let path = created.header("location").expect("Location header is set").to_owned();
    let failed = fixture.get(&path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(
        (&failed["status"], &failed["failure_reason"]),
        (&json!("failed"), &json!("expired_or_canceled_card"))
    );
    let updated = fixture.get(&format!("/v1/orders/{order}")).buyer("b-1").await.assert_status(200);
    assert_eq!((&updated["status"], &updated["refunded_amount"]), (&json!("confirmed"), &json!(0)));
}

#[tokio::test]
async fn payment_config_returns_provider_account_assigned_to_buyer() {
    let fixture = gateway_without_buyer_auth();
    let config = fixture.get("/v1/payment-config").buyer("b-1").await.assert_status(200);
    assert_eq!(config, json!({ "account": "odd", "publishable_key": "pk_test_odd" }));
    let config =
        fixture.get("/v1/payment-config").bearer_token(SERVICE_TOKEN).buyer("b-10").await.assert_status(200);
    assert_eq!(config["account"], "even");
}

#[tokio::test]
async fn provider_payments_are_refused_if_no_provider_is_configured() {
    let fixture = gateway_without_buyer_auth();
    fixture.backend.with_provider(|provider| provider.is_configured = false);
    for payment in [json!("provider"), Value::Null] {
        let put = fixture.put_product("phone", json!({ "payment": payment })).await;
        put.assert_invalid_request(&["`payment`", "no payment provider configured"]);
    }
    fixture.get("/v1/payment-config").buyer("b-1").await.assert_problem(404, "not_found");
    let fixture = fixture.with_phone_product().await;
    let path = format!("/v1/reservations/{}/payment", fixture.reserve("phone", "b-1").await);
    fixture.delete(&path).buyer("b-1").await.assert_problem_detail(
        404,
        "not_found",
        &["no payment provider"],
    );
}

#[tokio::test]
async fn abandoned_payment_allows_another_card() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment_requiring_action(&fixture).await;
    let abandon = || fixture.delete(&format!("/v1/reservations/{id}/payment"));
    abandon().buyer("b-2").await.assert_problem(404, "not_found");
    let abandoned = abandon().buyer("b-1").idempotency_key("k").await.assert_status(202);
    let payment = &abandoned["payment"];
    assert_eq!([&abandoned["status"], &payment["status"]], ["paying", "cancelling"]);
    assert_eq!(payment["error"]["code"], "payment_cancelled");
    assert_eq!(abandon().bearer_token(SERVICE_TOKEN).await.assert_status(202)["payment"], *payment);

    fixture.backend.report_provider_result(&id, ProviderResult::Cancelled);
    assert_eq!(pay(&fixture, &id, "pay-2", "pm_card_visa").await.assert_status(202)["payment"]["try"], 2);
    let retry = abandon().buyer("b-1").idempotency_key("k").await;
    assert_eq!(retry.assert_status(202)["payment"], *payment);
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
}

#[tokio::test]
async fn only_payment_that_waits_for_buyer_can_be_abandoned() {
    let fixture = gateway_with_provider_product().await;
    let abandon =
        |id: &str| fixture.delete(&format!("/v1/reservations/{id}/payment")).bearer_token(SERVICE_TOKEN);
    let (unpaid, processing) = (fixture.reserve("phone", "b-2").await, start_payment(&fixture).await);
    for (id, status) in [(&unpaid, "held"), (&processing, "paying")] {
        let refused = abandon(id).await;
        refused.assert_problem_detail(409, "conflict", &["`requires_action`"]);
        assert_eq!(refused.json()["current_status"], status);
    }
    fixture.backend.advance_secs(600);
    abandon(&unpaid).await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn failed_provider_request_is_not_shown_as_card_decline() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment(&fixture).await;
    fixture
        .backend
        .report_provider_result(&id, ProviderResult::RequestFailed(decline_code("account_invalid")));
    let payment = &get_reservation(&fixture, &id).await["payment"];
    assert_eq!(payment["status"], "declined");
    assert_eq!(payment["error"], json!({ "code": "payment_request_failed", "decline_code": null }));
}

#[tokio::test]
async fn declined_payment_keeps_its_amount_after_reservation_is_edited() {
    let fixture = gateway_with_provider_product().await;
    let id = start_payment(&fixture).await;
    let shipping = json!({ "charges": [{ "type": "shipping", "amount": 100 }] });
    let refused = fixture.patch_reservation(&id, &shipping).bearer_token(SERVICE_TOKEN).await;
    assert_eq!(refused.assert_problem(409, "conflict")["current_status"], "paying");
    fixture.backend.report_provider_result(&id, ProviderResult::Declined(decline_code("insufficient_funds")));
    let edited =
        fixture.patch_reservation(&id, &shipping).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    assert_eq!([&edited["amount"], &edited["payment"]["amount"]], [100_000, 99_900]);
    assert_eq!(
        pay(&fixture, &id, "pay-2", "pm_card_visa").await.assert_status(202)["payment"]["amount"],
        100_000
    );
}

#[tokio::test]
async fn product_can_require_extra_charges_to_be_set_before_payment() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "payment": "provider", "require_charges": true })).await;
    let bought =
        purchase(&fixture, "phone", json!({ "quantity": 1, "payment_method": "pm_card_visa" })).await;
    let id = fixture.reserve("phone", "b-1").await;
    for refused in [bought, pay(&fixture, &id, "k", "pm_card_visa").await] {
        refused.assert_problem_detail(409, "conflict", &["`charges`", "PATCH"]);
    }
    fixture
        .patch_reservation(&id, &json!({ "charges": [] }))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_status(200);
    pay(&fixture, &id, "k", "pm_card_visa").await.assert_status(202);
}
