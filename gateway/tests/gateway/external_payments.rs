//! Tests external payments, which the merchant's backend collects itself. The backend starts one with
//! `checkout`, and then either completes it with `confirm` or abandons it with `release`.

use serde_json::{Value, json};

use crate::client::TestResponse;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, open_auth_gateway};

async fn shop_with_hold() -> (GatewayFixture, String) {
    let shop = open_auth_gateway();
    shop.create_product("phone", json!({ "hold_seconds": 600 })).await;
    let id = shop.reserve("phone", "b-1").await;
    (shop, id)
}

/// Sends one step of an external payment, such as `checkout`, with the token of the merchant's backend.
async fn send_payment_step(shop: &GatewayFixture, id: &str, verb: &str) -> TestResponse {
    shop.post(&format!("/v1/reservations/{id}/{verb}")).token(SERVICE_TOKEN).await
}

#[tokio::test]
async fn checkout_then_confirm_creates_order() {
    let (shop, id) = shop_with_hold().await;
    let paying = send_payment_step(&shop, &id, "checkout").await.assert_status(200);
    assert_eq!(paying["status"], "paying");
    let payment = &paying["payment"];
    assert_eq!((&payment["status"], &payment["try"]), (&json!("processing"), &json!(1)));
    assert_eq!((&payment["next_action"], &payment["error"]), (&Value::Null, &Value::Null));
    assert!(payment["pay_by"].as_str() > paying["expires_at"].as_str());
    let conflict = send_payment_step(&shop, &id, "checkout").await.assert_problem(409, "conflict");
    assert_eq!(conflict["current_status"], "paying");

    let paid = shop.confirm_payment(&id, 99_900, "usd").await;
    assert_eq!(paid.assert_status(200)["status"], "paid");
    let order = shop.get(&format!("/v1/orders/{}", paid.string_field("order_id"))).buyer("b-1").await;
    let created_at = order.string_field("created_at");
    let expected = json!({
        "id": paid.string_field("order_id"), "reservation_id": id, "product_id": "phone", "buyer_id": "b-1", "quantity": 1,
        "amount": 99_900, "currency": "usd", "reference": null, "payment_id": "pay-1", "status": "confirmed",
        "capture": "external", "refunded_amount": 0, "created_at": created_at, "sku": null, "metadata": {},
        "charges": null, "returned_quantity": 0, "captured_amount": null, "dispute": null,
    });
    assert_eq!(order.assert_status(200), expected);
    assert_eq!(shop.stock_counts("phone").await, [10, 9, 0, 1]);

    let conflict = shop.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await;
    assert_eq!(conflict.assert_problem(409, "conflict")["current_status"], "paid");
}

#[tokio::test]
async fn release_restores_hold_or_expires_it() {
    let (shop, id) = shop_with_hold().await;
    send_payment_step(&shop, &id, "checkout").await.assert_status(200);
    let released = send_payment_step(&shop, &id, "release").await.assert_status(200);
    assert_eq!((&released["status"], &released["payment"]), (&json!("held"), &Value::Null));
    send_payment_step(&shop, &id, "checkout").await.assert_status(200);
    shop.backend.advance_secs(601);
    assert_eq!(send_payment_step(&shop, &id, "release").await.assert_status(200)["status"], "expired");
}

#[tokio::test]
async fn late_confirmation_is_refused() {
    let (shop, id) = shop_with_hold().await;
    shop.backend.advance_secs(600);
    shop.confirm_payment(&id, 99_900, "usd").await.assert_problem(410, "reservation_expired");
    send_payment_step(&shop, &id, "checkout").await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn confirmed_amount_must_match_reservation() {
    let (shop, id) = shop_with_hold().await;
    let wrong = shop.confirm_payment(&id, 1, "usd").await;
    wrong.assert_invalid_request(&["`amount`", "99900"]);
    shop.confirm_payment(&id, 99_900, "eur").await.assert_invalid_request(&["`currency`"]);
    assert_eq!(shop.stock_counts("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn steps_require_service_token_and_matching_buyer() {
    let (shop, id) = shop_with_hold().await;
    let path = format!("/v1/reservations/{id}/checkout");
    shop.post(&path).buyer("b-1").await.assert_problem(401, "unauthenticated");
    shop.post(&path).token(SERVICE_TOKEN).buyer("b-2").await.assert_problem(404, "not_found");
    shop.post(&path).token(ADMIN_TOKEN).buyer("b-1").json(&json!({})).await.assert_status(200);
}

#[tokio::test]
async fn step_with_key_is_replayed_per_role() {
    let (shop, id) = shop_with_hold().await;
    let path = format!("/v1/reservations/{id}/checkout");
    let first = shop.post(&path).token(SERVICE_TOKEN).idempotency_key("k").await;
    let retry = shop.post(&path).token(SERVICE_TOKEN).idempotency_key("\"k\"").await;
    assert_eq!(first.assert_status(200), retry.assert_status(200));
    assert_eq!(
        (first.header("idempotent-replayed"), retry.header("idempotent-replayed")),
        (None, Some("true"))
    );
    let as_admin = shop.post(&path).token(ADMIN_TOKEN).idempotency_key("k").await;
    as_admin.assert_problem(409, "conflict");
}
