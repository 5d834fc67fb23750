//! Tests the endpoints that read and adjust a product's stock.

use serde_json::json;

use crate::client::TestResponse;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, open_auth_gateway};

async fn adjust_stock(shop: &GatewayFixture, key: &str, delta: i64) -> TestResponse {
    let body = json!({ "delta": delta, "reason": "a delivery" });
    shop.post("/v1/products/phone/stock-adjustments")
        .token(ADMIN_TOKEN)
        .idempotency_key(key)
        .json(&body)
        .await
}

#[tokio::test]
async fn adjustments_add_and_remove_units() {
    let shop = open_auth_gateway().with_phone_product().await;
    let before = shop.get("/v1/products/phone/stock").await.assert_status(200)["version"].as_u64();
    let added = adjust_stock(&shop, "k-1", 50).await.assert_status(201);
    assert_eq!((&added["product_id"], &added["delta"]), (&json!("phone"), &json!(50)));
    assert_eq!((&added["reason"], &added["stock"]["total"]), (&json!("a delivery"), &json!(60)));
    adjust_stock(&shop, "k-2", -55).await.assert_status(201);
    let stock = shop.get("/v1/products/phone/stock").await;
    let json = stock.assert_status(200);
    assert!(json["version"].as_u64() > before);
    assert_eq!(json.as_object().expect("JSON object").len(), 5);
    assert_eq!(shop.stock_counts("phone").await, [5, 5, 0, 0]);
}

#[tokio::test]
async fn retried_adjustment_returns_the_original_response() {
    let shop = open_auth_gateway().with_phone_product().await;
    let first = adjust_stock(&shop, "k", 5).await.assert_status(201);
    adjust_stock(&shop, "k-2", 5).await.assert_status(201);
    let retry = adjust_stock(&shop, "k", 5).await;
    assert_eq!(retry.header("idempotent-replayed"), Some("true"));
    assert_eq!(retry.assert_status(201), first);
    adjust_stock(&shop, "k", 6).await.assert_problem(422, "idempotency_key_reused");
    assert_eq!(shop.stock_counts("phone").await, [20, 20, 0, 0]);
}

#[tokio::test]
async fn held_and_sold_units_cannot_be_removed() {
    let shop = open_auth_gateway().with_phone_product().await;
    shop.reserve("phone", "b-1").await;
    shop.buy("phone", "b-2").await;
    let refused = adjust_stock(&shop, "k", -9).await.assert_problem(409, "stock_committed");
    assert_eq!((&refused["held"], &refused["sold"]), (&json!(1), &json!(1)));
    adjust_stock(&shop, "k", -11).await.assert_problem(409, "stock_committed");
    adjust_stock(&shop, "k", -8).await.assert_status(201);
}

#[tokio::test]
async fn adjustment_requires_admin() {
    let shop = open_auth_gateway().with_phone_product().await;
    let body = json!({ "delta": 1, "reason": "r" });
    let path = "/v1/products/phone/stock-adjustments";
    shop.post(path)
        .idempotency_key("k")
        .token(SERVICE_TOKEN)
        .json(&body)
        .await
        .assert_problem(403, "forbidden");
    shop.post(path).idempotency_key("k").json(&body).await.assert_problem(401, "unauthenticated");
    let missing = shop
        .post("/v1/products/nothing/stock-adjustments")
        .idempotency_key("k")
        .token(ADMIN_TOKEN)
        .json(&body);
    missing.await.assert_problem(404, "not_found");
}
