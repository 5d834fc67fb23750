//! Payments through the payment provider.

use engine::saga::ProviderResult;
use engine::{DeclineCode, IntentId, NextAction};
use serde_json::{Value, json};

use crate::client::TestResponse;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, open_auth_gateway, service_auth_gateway,
};

pub(crate) async fn shop_with_provider_product() -> GatewayFixture {
    let shop = open_auth_gateway();
    shop.create_product("phone", json!({ "payment": "provider", "hold_seconds": 600 })).await;
    shop
}

async fn pay(shop: &GatewayFixture, id: &str, key: &str, card: &str) -> TestResponse {
    let body = json!({ "payment_method": card, "return_url": "https://shop.example/back" });
    shop.post(&format!("/v1/reservations/{id}/payment")).buyer("b-1").idempotency_key(key).json(&body).await
}

async fn purchase(shop: &GatewayFixture, product: &str, body: Value) -> TestResponse {
    shop.post(&format!("/v1/products/{product}/purchases"))
        .buyer("b-1")
        .idempotency_key("p")
        .json(&body)
        .await
}

async fn get_reservation(shop: &GatewayFixture, id: &str) -> Value {
    shop.get(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_status(200)
}

fn intent_created_result() -> ProviderResult {
    ProviderResult::Created(IntentId::new("pi_1").expect("valid intent id"))
}

fn decline_code(code: &str) -> DeclineCode {
    DeclineCode::new(code).expect("valid decline code")
}

/// Creates a reservation with a payment intent at the provider and returns its id.
async fn start_payment(shop: &GatewayFixture) -> String {
    let id = shop.reserve("phone", "b-1").await;
    pay(shop, &id, "pay-1", "pm_card_visa").await.assert_status(202);
    shop.backend.report_provider_result(&id, ProviderResult::Started);
    shop.backend.report_provider_result(&id, intent_created_result());
    id
}

/// Creates an order whose capture is pending, and returns the reservation id and the order id.
pub(crate) async fn authorize_payment(shop: &GatewayFixture) -> (String, String) {
    let id = start_payment(shop).await;
    shop.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    let order = get_reservation(shop, &id).await["order_id"].as_str().expect("`order_id` is set").to_owned();
    (id, order)
}

#[tokio::test]
async fn payment_mode_defaults_to_provider() {
    let shop = open_auth_gateway();
    let mut body = crate::fixture::product_body(json!({}));
    body.as_object_mut().expect("JSON object").remove("payment");
    let put = shop.put("/v1/products/phone").token(ADMIN_TOKEN).json(&body).await;
    assert_eq!(put.assert_status(201)["payment"], "provider");
}

#[tokio::test]
async fn payment_is_authorized_then_captured() {
    let shop = shop_with_provider_product().await;
    let id = shop.reserve("phone", "b-1").await;
    assert_eq!(get_reservation(&shop, &id).await["payment"], Value::Null);
    let started = pay(&shop, &id, "pay-1", "pm_card_visa").await;
    let json = started.assert_status(202);
    assert_eq!((&json["status"], &json["order_id"]), (&json!("paying"), &Value::Null));
    let payment = &json["payment"];
    assert_eq!((&payment["status"], &payment["try"]), (&json!("queued"), &json!(1)));
    assert_eq!((&payment["next_action"], &payment["error"]), (&Value::Null, &Value::Null));
    assert!(payment["pay_by"].is_string());

    shop.backend.report_provider_result(&id, ProviderResult::Started);
    shop.backend.report_provider_result(&id, intent_created_result());
    assert_eq!(get_reservation(&shop, &id).await["payment"]["status"], "processing");
    shop.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    let paid = get_reservation(&shop, &id).await;
    assert_eq!((&paid["status"], &paid["payment"]["status"]), (&json!("paid"), &json!("authorized")));
    let path = format!("/v1/orders/{}", paid["order_id"].as_str().expect("`order_id` is set"));
    let order = shop.get(&path).buyer("b-1").await.assert_status(200);
    assert_eq!((&order["status"], &order["capture"]), (&json!("confirmed"), &json!("pending")));
    assert_eq!(order["payment_id"], "pi_1");
    shop.backend.report_provider_result(&id, ProviderResult::Captured);
    assert_eq!(shop.get(&path).buyer("b-1").await.assert_status(200)["capture"], "captured");
    assert_eq!(shop.stock_counts("phone").await, [10, 9, 0, 1]);

    let retry = pay(&shop, &id, "pay-1", "pm_card_visa").await;
    assert_eq!(retry.assert_status(202), json, "a retry returns the original response");
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    pay(&shop, &id, "pay-1", "pm_card_mastercard").await.assert_problem(422, "idempotency_key_reused");
    let conflict = pay(&shop, &id, "pay-2", "pm_card_visa").await.assert_problem(409, "conflict");
    assert_eq!(conflict["current_status"], "paid");
}

#[tokio::test]
async fn payment_can_be_retried_after_decline() {
    let shop = shop_with_provider_product().await;
    let id = start_payment(&shop).await;
    pay(&shop, &id, "pay-2", "pm_card_visa").await.assert_problem(409, "conflict");
    shop.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await.assert_problem(409, "conflict");
    shop.backend.report_provider_result(&id, ProviderResult::Declined(decline_code("insufficient_funds")));
    let declined = get_reservation(&shop, &id).await;
    assert_eq!((&declined["status"], &declined["payment"]["status"]), (&json!("held"), &json!("declined")));
    let error = json!({ "code": "payment_declined", "decline_code": "insufficient_funds" });
    assert_eq!(declined["payment"]["error"], error);
    let second = pay(&shop, &id, "pay-2", "pm_card_visa").await.assert_status(202);
    assert_eq!((&second["payment"]["try"], &second["payment"]["error"]), (&json!(2), &Value::Null));
}

/// Returns a `sdk_next_action` that the buyer completes with the provider's SDK.
fn sdk_next_action() -> Value {
    json!({ "type": "use_stripe_sdk", "use_stripe_sdk": { "stripe_js": "u" }, "client_secret": "pi_1_secret_2" })
}

/// Creates a reservation whose payment requires a buyer action and returns its id.
async fn start_payment_requiring_action(shop: &GatewayFixture) -> String {
    let id = start_payment(shop).await;
    let result = ProviderResult::ActionRequired(
        NextAction::new(&sdk_next_action().to_string()).expect("valid action"),
    );
    shop.backend.report_provider_result(&id, result);
    id
}

#[tokio::test]
async fn next_action_is_passed_through_unchanged() {
    let shop = shop_with_provider_product().await;
    let id = start_payment_requiring_action(&shop).await;
    let payment = &get_reservation(&shop, &id).await["payment"];
    assert_eq!(
        (&payment["status"], &payment["next_action"]),
        (&json!("requires_action"), &sdk_next_action())
    );
    let listed = shop.get("/v1/reservations").buyer("b-1").await.assert_status(200);
    assert_eq!(listed["data"][0]["payment"]["next_action"], sdk_next_action());
}

#[tokio::test]
async fn only_buyer_sees_next_action_details() {
    let shop = shop_with_provider_product().await;
    let id = start_payment_requiring_action(&shop).await;
    let redacted = json!({ "type": "use_stripe_sdk" });
    for token in [VIEWER_TOKEN, SERVICE_TOKEN, ADMIN_TOKEN] {
        let reservation = shop.get(&format!("/v1/reservations/{id}")).token(token).await.assert_status(200);
        assert_eq!(reservation["payment"]["next_action"], redacted, "{token}");
        for list in [
            "/v1/reservations",
            "/v1/products/phone/reservations",
            "/v1/products/phone/reservations?buyer_id=b-1",
        ] {
            let list = shop.get(list).token(token).await.assert_status(200);
            assert_eq!(list["data"][0]["payment"]["next_action"], redacted, "{token}");
        }
    }
    shop.get(&format!("/v1/reservations/{id}")).buyer("b-2").await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn service_acting_for_buyer_sees_next_action_details() {
    let shop = service_auth_gateway();
    shop.create_product("phone", json!({ "payment": "provider" })).await;
    let id = shop.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}");
    let body = json!({ "payment_method": "pm_card_visa" });
    let pay = shop
        .post(&format!("{path}/payment"))
        .token(SERVICE_TOKEN)
        .buyer("b-1")
        .idempotency_key("pay-1")
        .json(&body);
    pay.await.assert_status(202);
    for result in [ProviderResult::Started, intent_created_result()] {
        shop.backend.report_provider_result(&id, result);
    }
    let result = ProviderResult::ActionRequired(
        NextAction::new(&sdk_next_action().to_string()).expect("valid action"),
    );
    shop.backend.report_provider_result(&id, result);
    for (token, expected) in [
        (SERVICE_TOKEN, sdk_next_action()),
        (ADMIN_TOKEN, sdk_next_action()),
        (VIEWER_TOKEN, json!({ "type": "use_stripe_sdk" })),
    ] {
        for path in [path.as_str(), "/v1/reservations"] {
            let json = shop.get(path).token(token).buyer("b-1").await.assert_status(200);
            let reservation = json.get("data").map_or(&json, |data| &data[0]);
            assert_eq!(reservation["payment"]["next_action"], expected, "{token} {path}");
        }
    }
}

#[tokio::test]
async fn failed_capture_cancels_order_and_restocks() {
    let shop = shop_with_provider_product().await;
    let id = start_payment(&shop).await;
    shop.backend.report_provider_result(&id, ProviderResult::Authorized { capture_before: None });
    shop.backend.report_provider_result(&id, ProviderResult::CaptureFailed(decline_code("expired")));
    let orders = shop.get("/v1/orders?status=cancelled").buyer("b-1").await.assert_status(200);
    assert_eq!(
        (&orders["data"][0]["status"], &orders["data"][0]["capture"]),
        (&json!("cancelled"), &json!("failed"))
    );
    let error = json!({ "code": "capture_failed", "decline_code": "expired" });
    assert_eq!(get_reservation(&shop, &id).await["payment"]["error"], error);
    assert_eq!(shop.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn purchase_reserves_and_pays() {
    let shop = shop_with_provider_product().await;
    let body = json!({ "quantity": 1, "payment_method": "pm_card_visa", "reference": "cart-1" });
    let bought = purchase(&shop, "phone", body.clone()).await;
    let json = bought.assert_status(202);
    assert_eq!((&json["status"], &json["payment"]["status"]), (&json!("paying"), &json!("queued")));
    assert_eq!(bought.header("location"), Some(&*format!("/v1/reservations/{}", bought.string_field("id"))));
    let retry = purchase(&shop, "phone", body).await;
    assert_eq!((retry.assert_status(202), retry.header("idempotent-replayed")), (json, Some("true")));
    assert_eq!(shop.stock_counts("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn purchase_requires_payment_method_unless_free() {
    let shop = shop_with_provider_product().await;
    let response = purchase(&shop, "phone", json!({ "quantity": 1 })).await;
    response.assert_invalid_request(&["`payment_method`"]);
    shop.create_product("slot", json!({ "payment": "none" })).await;
    let response = purchase(&shop, "slot", json!({ "quantity": 1, "payment_method": "pm_card_visa" })).await;
    assert_eq!(response.assert_status(201)["status"], "paid");
    assert_eq!(shop.stock_counts("phone").await, [10, 10, 0, 0]);
}

#[tokio::test]
async fn payment_requires_own_unexpired_reservation() {
    let shop = shop_with_provider_product().await;
    let id = shop.reserve("phone", "b-1").await;
    let path = format!("/v1/reservations/{id}/payment");
    let body = json!({ "payment_method": "pm_card_visa" });
    shop.post(&path).buyer("b-2").idempotency_key("k").json(&body).await.assert_problem(404, "not_found");
    shop.post(&path).buyer("b-1").json(&body).await.assert_problem(400, "idempotency_key_missing");
    shop.backend.advance_secs(600);
    shop.post(&path)
        .buyer("b-1")
        .idempotency_key("k")
        .json(&body)
        .await
        .assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn externally_paid_product_refuses_provider_payment() {
    let shop = open_auth_gateway().with_phone_product().await;
    let id = shop.reserve("phone", "b-1").await;
    pay(&shop, &id, "k", "pm_card_visa").await.assert_problem(409, "conflict");
}

#[tokio::test]
async fn provider_refund_is_pending_until_reported() {
    let shop = shop_with_provider_product().await;
    let (id, order) = authorize_payment(&shop).await;
    shop.backend.report_provider_result(&id, ProviderResult::Captured);
    let body = json!({ "amount": 900 });
    let created = shop
        .post(&format!("/v1/orders/{order}/refunds"))
        .token(ADMIN_TOKEN)
        .idempotency_key("r")
        .json(&body)
        .await;
    assert_eq!(created.assert_status(202)["status"], "pending");
    let refund = created.string_field("id").parse().expect("valid id");
    shop.backend.report_provider_result(
        &id,
        ProviderResult::RefundFailed(refund, decline_code("expired_or_canceled_card")),
    );
    let path = created.header("location").expect("Location header is set").to_owned();
    let failed = shop.get(&path).token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(
        (&failed["status"], &failed["failure_reason"]),
        (&json!("failed"), &json!("expired_or_canceled_card"))
    );
    let updated = shop.get(&format!("/v1/orders/{order}")).buyer("b-1").await.assert_status(200);
    assert_eq!((&updated["status"], &updated["refunded_amount"]), (&json!("confirmed"), &json!(0)));
}

#[tokio::test]
async fn payment_config_returns_buyers_account() {
    let shop = open_auth_gateway();
    let config = shop.get("/v1/payment-config").buyer("b-1").await.assert_status(200);
    assert_eq!(config, json!({ "account": "odd", "publishable_key": "pk_test_odd" }));
    let config = shop.get("/v1/payment-config").token(SERVICE_TOKEN).buyer("b-10").await.assert_status(200);
    assert_eq!(config["account"], "even");
}

#[tokio::test]
async fn provider_products_require_configured_provider() {
    let shop = open_auth_gateway();
    shop.backend.with_provider(|provider| provider.is_configured = false);
    for payment in [json!("provider"), Value::Null] {
        let put = shop.put_product("phone", json!({ "payment": payment })).await;
        put.assert_invalid_request(&["`payment`", "no payment provider configured"]);
    }
    shop.get("/v1/payment-config").buyer("b-1").await.assert_problem(404, "not_found");
    let shop = shop.with_phone_product().await;
    let path = format!("/v1/reservations/{}/payment", shop.reserve("phone", "b-1").await);
    shop.delete(&path).buyer("b-1").await.assert_problem_detail(404, "not_found", &["no payment provider"]);
}

#[tokio::test]
async fn abandoned_payment_allows_another_card() {
    let shop = shop_with_provider_product().await;
    let id = start_payment_requiring_action(&shop).await;
    let abandon = || shop.delete(&format!("/v1/reservations/{id}/payment"));
    abandon().buyer("b-2").await.assert_problem(404, "not_found");
    let abandoned = abandon().buyer("b-1").idempotency_key("k").await.assert_status(202);
    let payment = &abandoned["payment"];
    assert_eq!([&abandoned["status"], &payment["status"]], ["paying", "cancelling"]);
    assert_eq!(payment["error"]["code"], "payment_cancelled");
    assert_eq!(abandon().token(SERVICE_TOKEN).await.assert_status(202)["payment"], *payment);

    shop.backend.report_provider_result(&id, ProviderResult::Cancelled);
    assert_eq!(pay(&shop, &id, "pay-2", "pm_card_visa").await.assert_status(202)["payment"]["try"], 2);
    let retry = abandon().buyer("b-1").idempotency_key("k").await;
    assert_eq!(retry.assert_status(202)["payment"], *payment);
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
}

#[tokio::test]
async fn only_payment_that_waits_for_buyer_can_be_abandoned() {
    let shop = shop_with_provider_product().await;
    let abandon = |id: &str| shop.delete(&format!("/v1/reservations/{id}/payment")).token(SERVICE_TOKEN);
    let (unpaid, processing) = (shop.reserve("phone", "b-2").await, start_payment(&shop).await);
    for (id, status) in [(&unpaid, "held"), (&processing, "paying")] {
        let refused = abandon(id).await;
        refused.assert_problem_detail(409, "conflict", &["`requires_action`"]);
        assert_eq!(refused.json()["current_status"], status);
    }
    shop.backend.advance_secs(600);
    abandon(&unpaid).await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn failed_request_is_not_shown_as_card_decline() {
    let shop = shop_with_provider_product().await;
    let id = start_payment(&shop).await;
    shop.backend.report_provider_result(&id, ProviderResult::RequestFailed(decline_code("account_invalid")));
    let payment = &get_reservation(&shop, &id).await["payment"];
    assert_eq!(payment["status"], "declined");
    assert_eq!(payment["error"], json!({ "code": "payment_request_failed", "decline_code": null }));
}

#[tokio::test]
async fn payment_keeps_its_amount_after_an_edit() {
    let shop = shop_with_provider_product().await;
    let id = start_payment(&shop).await;
    let shipping = json!({ "charges": [{ "type": "shipping", "amount": 100 }] });
    let refused = shop.patch_reservation(&id, &shipping).token(SERVICE_TOKEN).await;
    assert_eq!(refused.assert_problem(409, "conflict")["current_status"], "paying");
    shop.backend.report_provider_result(&id, ProviderResult::Declined(decline_code("insufficient_funds")));
    let edited = shop.patch_reservation(&id, &shipping).token(SERVICE_TOKEN).await.assert_status(200);
    assert_eq!([&edited["amount"], &edited["payment"]["amount"]], [100_000, 99_900]);
    assert_eq!(
        pay(&shop, &id, "pay-2", "pm_card_visa").await.assert_status(202)["payment"]["amount"],
        100_000
    );
}

#[tokio::test]
async fn product_can_require_charges_before_payment() {
    let shop = open_auth_gateway();
    shop.create_product("phone", json!({ "payment": "provider", "require_charges": true })).await;
    let bought = purchase(&shop, "phone", json!({ "quantity": 1, "payment_method": "pm_card_visa" })).await;
    let id = shop.reserve("phone", "b-1").await;
    for refused in [bought, pay(&shop, &id, "k", "pm_card_visa").await] {
        refused.assert_problem_detail(409, "conflict", &["`charges`", "PATCH"]);
    }
    shop.patch_reservation(&id, &json!({ "charges": [] })).token(SERVICE_TOKEN).await.assert_status(200);
    pay(&shop, &id, "k", "pm_card_visa").await.assert_status(202);
}
