//! Tests external payments, which the merchant's backend collects itself. The backend starts one with
//! `checkout`, and then either completes it with `confirm` or abandons it with `release`.

use axum::http::Method;
use serde_json::{Value, json};

use crate::client::{TestRequest, TestResponse};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth};

async fn gateway_with_reservation() -> (GatewayFixture, String) {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "hold_seconds": 600 })).await;
    let id = fixture.reserve("phone", "b-1").await;
    (fixture, id)
}

/// Sends one step of an external payment, such as `checkout`, with the token of the merchant's backend.
async fn send_payment_step(fixture: &GatewayFixture, id: &str, step: &str) -> TestResponse {
    fixture.post(&format!("/v1/reservations/{id}/{step}")).bearer_token(SERVICE_TOKEN).await
}

#[tokio::test]
async fn checkout_then_confirm_creates_order() {
    let (fixture, id) = gateway_with_reservation().await;
    let paying = send_payment_step(&fixture, &id, "checkout").await.assert_status(200);
    assert_eq!(paying["status"], "paying");
    let payment = &paying["payment"];
    assert_eq!((&payment["status"], &payment["try"]), (&json!("processing"), &json!(1)));
    assert_eq!((&payment["next_action"], &payment["error"]), (&Value::Null, &Value::Null));
    assert!(payment["pay_by"].as_str() > paying["expires_at"].as_str());
    let conflict = send_payment_step(&fixture, &id, "checkout").await.assert_problem(409, "conflict");
    assert_eq!(conflict["current_status"], "paying");

    let paid = fixture.confirm_payment(&id, 99_900, "usd").await;
    assert_eq!(paid.assert_status(200)["status"], "paid");
    let order = fixture.get(&format!("/v1/orders/{}", paid.string_field("order_id"))).buyer("b-1").await;
    let created_at = order.string_field("created_at");
    let expected = json!({
        "id": paid.string_field("order_id"), "reservation_id": id, "product_id": "phone", "buyer_id": "b-1", "quantity": 1,
        "amount": 99_900, "currency": "usd", "reference": null, "payment_id": "pay-1", "status": "confirmed",
        "capture": "external", "refunded_amount": 0, "created_at": created_at, "sku": null, "metadata": {},
        "charges": null, "returned_quantity": 0,
        "lines": [{
            "product_id": "phone", "name": "Phone", "sku": null, "quantity": 1, "unit_amount": 99_900, "returned_quantity": 0,
            "refunded_quantity": 0, "quantity_to_ship": 1, "total_amount": 99_900,
        }],
        "captured_amount": null, "dispute": null,
        "number": paid.string_field("order_id")[28..].to_uppercase(), "buyer_name": null,
    });
    assert_eq!(order.assert_status(200), expected);
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 0, 1]);

    let conflict = fixture.delete(&format!("/v1/reservations/{id}")).buyer("b-1").await;
    assert_eq!(conflict.assert_problem(409, "conflict")["current_status"], "paid");
}

#[tokio::test]
async fn abandoning_checkout_restores_hold_or_expires_an_overdue_hold() {
    let (fixture, id) = gateway_with_reservation().await;
    send_payment_step(&fixture, &id, "checkout").await.assert_status(200);
    let released = send_payment_step(&fixture, &id, "release").await.assert_status(200);
    assert_eq!((&released["status"], &released["payment"]), (&json!("held"), &Value::Null));
    send_payment_step(&fixture, &id, "checkout").await.assert_status(200);
    fixture.backend.advance_secs(601);
    assert_eq!(send_payment_step(&fixture, &id, "release").await.assert_status(200)["status"], "expired");
}

#[tokio::test]
async fn late_confirmation_is_refused() {
    let (fixture, id) = gateway_with_reservation().await;
    fixture.backend.advance_secs(600);
    fixture.confirm_payment(&id, 99_900, "usd").await.assert_problem(410, "reservation_expired");
    send_payment_step(&fixture, &id, "checkout").await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn confirmed_amount_must_match_reservation() {
    let (fixture, id) = gateway_with_reservation().await;
    let wrong_amount_response = fixture.confirm_payment(&id, 1, "usd").await;
    wrong_amount_response.assert_invalid_request(&["`amount`", "99900"]);
    fixture.confirm_payment(&id, 99_900, "eur").await.assert_invalid_request(&["`currency`"]);
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 1, 0]);
}

#[tokio::test]
async fn checkout_requires_service_or_admin_token_and_matching_buyer() {
    let (fixture, id) = gateway_with_reservation().await;
    let path = format!("/v1/reservations/{id}/checkout");
    fixture.post(&path).buyer("b-1").await.assert_problem(401, "unauthenticated");
    fixture.post(&path).bearer_token(SERVICE_TOKEN).buyer("b-2").await.assert_problem(404, "not_found");
    fixture.post(&path).bearer_token(ADMIN_TOKEN).buyer("b-1").json(&json!({})).await.assert_status(200);
}

#[tokio::test]
async fn checkout_with_same_idempotency_key_is_replayed_only_for_same_role() {
    let (fixture, id) = gateway_with_reservation().await;
    let path = format!("/v1/reservations/{id}/checkout");
    let first = fixture.post(&path).bearer_token(SERVICE_TOKEN).idempotency_key("k").await;
    let retry = fixture.post(&path).bearer_token(SERVICE_TOKEN).idempotency_key("\"k\"").await;
    assert_eq!(first.assert_status(200), retry.assert_status(200));
    assert_eq!(
        (first.header("idempotent-replayed"), retry.header("idempotent-replayed")),
        (None, Some("true"))
    );
    let as_admin = fixture.post(&path).bearer_token(ADMIN_TOKEN).idempotency_key("k").await;
    as_admin.assert_problem(409, "conflict");
}

async fn confirm_with(fixture: &GatewayFixture, id: &str, amount: u64, mut fields: Value) -> TestResponse {
    fields["payment_reference"] = "pay-1".into();
    fields["amount"] = amount.into();
    fields["currency"] = "usd".into();
    fixture.post(&format!("/v1/reservations/{id}/confirm")).bearer_token(SERVICE_TOKEN).json(&fields).await
}

#[tokio::test]
async fn confirmation_carries_the_shops_charges_and_tax() {
    let (fixture, id) = gateway_with_reservation().await;
    send_payment_step(&fixture, &id, "checkout").await.assert_status(200);
    let confirm = async |fields| confirm_with(&fixture, &id, 100_395, fields).await;
    let refused = confirm(json!({})).await;
    refused.assert_invalid_request(&["99900", "`charges`"]);
    assert!(!refused.text().contains("refund"));
    confirm(json!({ "included_tax_amount": 1 })).await.assert_invalid_request(&["`charges`"]);

    let charges = json!([{ "type": "shipping", "amount": 495 }]);
    let paid = confirm(json!({ "charges": charges, "included_tax_amount": 6_568 })).await;
    let order = fixture.get_order(&paid.string_field("order_id")).await;
    assert_eq!(order["charges"], charges);
    assert_eq!([&order["amount"], &order["included_tax_amount"]], [100_395, 6_568]);
}

#[tokio::test]
async fn late_confirmation_can_order_the_units_again_once() {
    let (fixture, id) = gateway_with_reservation().await;
    fixture.backend.advance_secs(600);
    let confirm = async || confirm_with(&fixture, &id, 99_900, json!({ "reserve_if_expired": true })).await;
    let paid = confirm().await.assert_status(200);
    assert!(paid["status"] == "paid" && paid["id"] != id, "{paid}");
    assert_eq!(confirm().await.assert_status(200)["order_id"], paid["order_id"]);
    assert_eq!(fixture.stock_counts("phone").await, [10, 9, 0, 1]);
    assert_eq!(
        fixture.get(&format!("/v1/reservations/{id}")).buyer("b-1").await.string_field("status"),
        "expired"
    );
}

#[tokio::test]
async fn report_and_export_show_the_tax_within_the_shops_total() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("cap", json!({ "price": { "amount": 5_000, "currency": "usd" } })).await;
    let settings = TestRequest::new(&fixture.app, Method::PATCH, "/v1/groups/cap").bearer_token(ADMIN_TOKEN);
    settings.json(&json!({ "tax_rates": { "*": 19 }, "tax_included": true })).await.assert_status(200);
    let id = fixture.reserve("cap", "ann").await;
    let charges = json!([{ "type": "shipping", "amount": 490 }, { "type": "discount", "amount": -1_000 }]);
    let paid = confirm_with(&fixture, &id, 4_490, json!({ "charges": charges })).await.assert_status(200);
    assert_eq!(paid["included_tax_amount"], 717);

    let read = |path| fixture.get(path).bearer_token(ADMIN_TOKEN);
    assert_eq!(read("/v1/groups/cap/report").await.assert_status(200)["revenue"][0]["tax_amount"], 717);
    let export = read("/v1/orders/export?columns=tax_rate,included_tax_amount").await;
    assert!(export.text().contains(r#""19","7.17""#), "{}", export.text());
}
