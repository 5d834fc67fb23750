//! When a request has several errors, the one with the highest precedence is returned.

use serde_json::json;

use crate::client::TestRequest;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, open_auth_gateway, product_body, service_auth_gateway,
};

fn reservation_request(shop: &GatewayFixture, product: &str) -> TestRequest {
    shop.post(&format!("/v1/products/{product}/reservations"))
}

#[tokio::test]
async fn malformed_request_precedes_bad_credentials() {
    let shop = service_auth_gateway();
    let request_with_key = |product| reservation_request(&shop, product).idempotency_key("k");
    let (valid, oversized_body) = (json!({ "quantity": 1 }), "x".repeat(20_000));
    let malformed_if_match = shop.put("/v1/products/x").header("If-Match", "1");
    for (request, status, code) in [
        (request_with_key("nothing").json(&json!({ "quantity": 0 })), 400, "invalid_request"),
        (request_with_key("nothing").typed_body("text/plain", ""), 415, "invalid_request"),
        (request_with_key("nothing").typed_body("application/json", &oversized_body), 413, "invalid_request"),
        (reservation_request(&shop, "nothing").json(&valid), 400, "idempotency_key_missing"),
        (request_with_key("a%20b").json(&valid), 400, "invalid_request"),
        (request_with_key("nothing").buyer("a b").json(&valid), 400, "invalid_request"),
        (shop.get("/v1/reservations?limit=0"), 400, "invalid_request"),
        (malformed_if_match.json(&product_body(json!({}))), 400, "invalid_request"),
        (shop.delete("/v1/products"), 405, "invalid_request"),
    ] {
        request.token("nobody").await.assert_problem(status, code);
    }
}

#[tokio::test]
async fn invalid_field_precedes_missing_key() {
    let shop = open_auth_gateway();
    reservation_request(&shop, "nothing")
        .json(&json!({ "quantity": 0 }))
        .await
        .assert_problem(400, "invalid_request");
}

#[tokio::test]
async fn credentials_precede_not_found() {
    let shop = service_auth_gateway();
    let body = json!({ "quantity": 1 });
    let request = || reservation_request(&shop, "nothing").idempotency_key("k").json(&body);
    request().await.assert_problem(401, "unauthenticated");
    request().token("nobody").await.assert_problem(401, "unauthenticated");
    request().token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    let id = "0193a0c0-7001-7fff-8000-3f0c5a1d2e4f";
    shop.get(&format!("/v1/reservations/{id}")).await.assert_problem(401, "unauthenticated");
    shop.get(&format!("/v1/refunds/{id}")).await.assert_problem(401, "unauthenticated");
    shop.get("/v1/products/nothing/orders").await.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn idempotency_precedes_sale_state() {
    let shop = open_auth_gateway();
    shop.create_product("phone", json!({ "max_per_buyer": 5 })).await;
    shop.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    shop.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    shop.reservation_request("phone", "b-1", "k", 2).await.assert_problem(422, "idempotency_key_reused");
    shop.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    shop.reservation_request("phone", "b-1", "other", 1).await.assert_problem(403, "sale_paused");
}

#[tokio::test]
async fn sale_window_is_checked_first_and_stock_last() {
    let shop = open_auth_gateway();
    let fields = |opens_at: &str| json!({ "stock": 1, "opens_at": opens_at });
    shop.create_product("phone", fields("2099-01-01T00:00:00Z")).await;
    shop.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    shop.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "sale_not_started");
    shop.put_product("phone", fields("2020-01-01T00:00:00Z")).await.assert_status(200);
    shop.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "sale_paused");
    shop.admin_post("/v1/products/phone/resume", "r").await.assert_status(200);
    shop.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "limit_reached");
    shop.reservation_request("phone", "b-2", "k", 1).await.assert_status(201);
    shop.reservation_request("phone", "b-1", "k", 1).await.assert_problem(409, "sold_out");
}

#[tokio::test]
async fn precondition_precedes_conflict() {
    let shop = open_auth_gateway().with_phone_product().await;
    let body = product_body(json!({ "stock": 99 }));
    let put =
        |etag: &str| shop.put("/v1/products/phone").token(ADMIN_TOKEN).header("If-Match", etag).json(&body);
    put("\"7\"").await.assert_problem(412, "precondition_failed");
    put("\"1\"").await.assert_problem(409, "conflict");
}
