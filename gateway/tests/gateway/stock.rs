//! Tests the endpoints that read and adjust a product's stock.

use serde_json::{Value, json};

use crate::client::TestResponse;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth};

async fn adjust_stock(gateway: &GatewayFixture, idempotency_key: &str, delta: i64) -> TestResponse {
    let body = json!({ "delta": delta, "reason": "a delivery" });
    gateway
        .post("/v1/products/phone/stock-adjustments")
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key(idempotency_key)
        .json(&body)
        .await
}

#[tokio::test]
async fn adjustments_add_and_remove_units() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let version_before = gateway.get("/v1/products/phone/stock").await.assert_status(200)["version"].as_u64();
    let added = adjust_stock(&gateway, "k-1", 50).await.assert_status(201);
    assert_eq!((&added["product_id"], &added["delta"]), (&json!("phone"), &json!(50)));
    assert_eq!((&added["reason"], &added["stock"]["total"]), (&json!("a delivery"), &json!(60)));
    adjust_stock(&gateway, "k-2", -55).await.assert_status(201);
    let stock = gateway.get("/v1/products/phone/stock").await;
    let json = stock.assert_status(200);
    assert!(json["version"].as_u64() > version_before);
    assert_eq!(json.as_object().expect("JSON object").len(), 7);
    assert_eq!(gateway.stock_counts("phone").await, [5, 5, 0, 0]);
}

#[tokio::test]
async fn retried_adjustment_returns_the_original_response() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let first = adjust_stock(&gateway, "k", 5).await.assert_status(201);
    adjust_stock(&gateway, "k-2", 5).await.assert_status(201);
    let retry = adjust_stock(&gateway, "k", 5).await;
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    assert_eq!(retry.assert_status(201), first);
    adjust_stock(&gateway, "k", 6).await.assert_problem(422, "idempotency_key_reused");
    assert_eq!(gateway.stock_counts("phone").await, [20, 20, 0, 0]);
}

#[tokio::test]
async fn held_and_sold_units_cannot_be_removed() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.reserve("phone", "b-1").await;
    gateway.buy("phone", "b-2").await;
    let refused = adjust_stock(&gateway, "k", -9).await.assert_problem(409, "stock_committed");
    assert_eq!((&refused["held"], &refused["sold"]), (&json!(1), &json!(1)));
    adjust_stock(&gateway, "k", -11).await.assert_problem(409, "stock_committed");
    adjust_stock(&gateway, "k", -8).await.assert_status(201);
}

async fn send_count(gateway: &GatewayFixture, key: &str, mut body: Value) -> TestResponse {
    body["reason"] = "count".into();
    let request = gateway.post("/v1/products/phone/stock-adjustments").bearer_token(ADMIN_TOKEN);
    request.idempotency_key(key).json(&body).await
}

#[tokio::test]
async fn count_deducts_later_sales() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.buy("phone", "b-1").await;

    let strict = json!({ "on_hand": 3, "expected_sold": 0, "deduct_sales": false });
    send_count(&gateway, "strict", strict).await.assert_problem(412, "precondition_failed");
    send_count(&gateway, "k", json!({ "on_hand": 3, "expected_sold": 0 })).await.assert_status(201);

    assert_eq!(gateway.stock_counts("phone").await, [3, 2, 0, 1]);
}

#[tokio::test]
async fn missing_units_are_a_shortfall_with_protected_payments() {
    for (body, expected) in [
        (json!({ "on_hand": 3, "expected_sold": 0 }), json!([0, 1, true])),
        (json!({ "total": 3 }), json!([0, 1, true])),
        (json!({ "delta": -7, "allow_shortfall": true }), json!([0, 1, true])),
        (json!({ "total": 3, "protect_payments": false }), json!([0, 1, false])),
        (json!({ "total": 3, "allow_shortfall": false }), json!([null, null, null])),
    ] {
        let gateway = gateway_without_buyer_auth().with_phone_product().await;
        for buyer in ["a", "b", "c", "d"] {
            gateway.reserve("phone", buyer).await;
        }

        let status = if expected[0].is_null() { 409 } else { 201 };
        let stock = &send_count(&gateway, "k", body.clone()).await.assert_status(status)["stock"];
        assert_eq!(
            json!([stock["available"], stock["shortfall"], stock["payments_protected"]]),
            expected,
            "{body}"
        );
    }
}

#[tokio::test]
async fn count_that_leaves_out_more_than_is_sold_adds_no_unit() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.buy("phone", "b-1").await;

    let higher = json!({ "on_hand": 10, "expected_sold": 40 });
    send_count(&gateway, "higher", higher).await.assert_problem(412, "precondition_failed");
    let lower = json!({ "on_hand": 4, "expected_sold": 40 });
    let first = send_count(&gateway, "lower", lower.clone()).await.assert_status(201);
    assert_eq!(gateway.stock_counts("phone").await, [4, 3, 0, 1]);

    // The same count would now add a unit, so it has other defaults.
    adjust_stock(&gateway, "loss", -1).await.assert_status(201);
    assert_eq!(send_count(&gateway, "lower", lower).await.assert_status(201), first);
}

#[tokio::test]
async fn deduction_above_the_units_sold_gets_a_warning() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.buy("phone", "b-1").await;

    for (key, expected_sold, warns) in [("equal", 1, false), ("above", 2, true), ("above", 2, true)] {
        let body =
            json!({ "on_hand": 5, "expected_sold": expected_sold, "deduct_sales": true, "reason": "count" });
        let request = gateway.post("/v1/products/phone/stock-adjustments").bearer_token(ADMIN_TOKEN);
        let adjustment = request.idempotency_key(key).json(&body).await.assert_status(201);
        assert_eq!(
            adjustment["warnings"].to_string().contains("above the units sold (1)"),
            warns,
            "{adjustment}"
        );
    }
}

#[tokio::test]
async fn adjustment_requires_admin() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let body = json!({ "delta": 1, "reason": "r" });
    let path = "/v1/products/phone/stock-adjustments";
    gateway
        .post(path)
        .idempotency_key("k")
        .bearer_token(SERVICE_TOKEN)
        .json(&body)
        .await
        .assert_problem(403, "forbidden");
    gateway.post(path).idempotency_key("k").json(&body).await.assert_problem(401, "unauthenticated");
    let unknown_product_request = gateway
        .post("/v1/products/nothing/stock-adjustments")
        .idempotency_key("k")
        .bearer_token(ADMIN_TOKEN)
        .json(&body);
    unknown_product_request.await.assert_problem(404, "not_found");
}
