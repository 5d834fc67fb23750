//! When a request has several errors, the one with the highest precedence is returned.

use serde_json::json;

use crate::client::TestRequest;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, product_body, service_auth_gateway,
};

fn reservation_request(fixture: &GatewayFixture, product: &str) -> TestRequest {
    fixture.post(&format!("/v1/products/{product}/reservations"))
}

#[tokio::test]
async fn malformed_request_is_reported_before_bad_credentials() {
    let fixture = service_auth_gateway();
    let request_with_key = |product| reservation_request(&fixture, product).idempotency_key("k");
    let (valid_body, oversized_body) = (json!({ "quantity": 1 }), "x".repeat(20_000));
    let malformed_if_match = fixture.put("/v1/products/x").header("If-Match", "1");
    for (request, status, code) in [
        (request_with_key("nothing").json(&json!({ "quantity": 0 })), 400, "invalid_request"),
        (request_with_key("nothing").body_with_content_type("text/plain", ""), 415, "invalid_request"),
        (
            request_with_key("nothing").body_with_content_type("application/json", &oversized_body),
            413,
            "invalid_request",
        ),
        (reservation_request(&fixture, "nothing").json(&valid_body), 400, "idempotency_key_missing"),
        (request_with_key("a%20b").json(&valid_body), 400, "invalid_request"),
        (request_with_key("nothing").buyer("a b").json(&valid_body), 400, "invalid_request"),
        (fixture.get("/v1/reservations?limit=0"), 400, "invalid_request"),
        (malformed_if_match.json(&product_body(json!({}))), 400, "invalid_request"),
        (fixture.delete("/v1/products"), 405, "invalid_request"),
    ] {
        request.bearer_token("nobody").await.assert_problem(status, code);
    }
}

#[tokio::test]
async fn invalid_field_is_reported_before_missing_idempotency_key() {
    let fixture = gateway_without_buyer_auth();
    reservation_request(&fixture, "nothing")
        .json(&json!({ "quantity": 0 }))
        .await
        .assert_problem(400, "invalid_request");
}

#[tokio::test]
async fn bad_credentials_are_reported_before_not_found() {
    let fixture = service_auth_gateway();
    let body = json!({ "quantity": 1 });
    let request = || reservation_request(&fixture, "nothing").idempotency_key("k").json(&body);
    request().await.assert_problem(401, "unauthenticated");
    request().bearer_token("nobody").await.assert_problem(401, "unauthenticated");
    request().bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    let id = "0193a0c0-7001-7fff-8000-3f0c5a1d2e4f";
    fixture.get(&format!("/v1/reservations/{id}")).await.assert_problem(401, "unauthenticated");
    fixture.get(&format!("/v1/refunds/{id}")).await.assert_problem(401, "unauthenticated");
    fixture.get("/v1/products/nothing/orders").await.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn idempotency_key_is_checked_before_sale_state() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({ "max_per_buyer": 5 })).await;
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    fixture.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    fixture.reservation_request("phone", "b-1", "k", 2).await.assert_problem(422, "idempotency_key_reused");
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_status(201);
    fixture.reservation_request("phone", "b-1", "other", 1).await.assert_problem(403, "sale_paused");
}

#[tokio::test]
async fn sale_window_is_checked_first_and_stock_last() {
    let fixture = gateway_without_buyer_auth();
    let fields = |opens_at: &str| json!({ "stock": 1, "opens_at": opens_at });
    fixture.create_product("phone", fields("2099-01-01T00:00:00Z")).await;
    fixture.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    fixture.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "sale_not_started");
    fixture.put_product("phone", fields("2020-01-01T00:00:00Z")).await.assert_status(200);
    fixture.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "sale_paused");
    fixture.admin_post("/v1/products/phone/resume", "r").await.assert_status(200);
    fixture.reservation_request("phone", "b-1", "k", 9).await.assert_problem(403, "limit_reached");
    fixture.reservation_request("phone", "b-2", "k", 1).await.assert_status(201);
    fixture.reservation_request("phone", "b-1", "k", 1).await.assert_problem(409, "sold_out");
}

#[tokio::test]
async fn failed_precondition_is_reported_before_conflict() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let body = product_body(json!({ "stock": 99 }));
    let put = |etag: &str| {
        fixture.put("/v1/products/phone").bearer_token(ADMIN_TOKEN).header("If-Match", etag).json(&body)
    };
    put("\"7\"").await.assert_problem(412, "precondition_failed");
    put("\"1\"").await.assert_problem(409, "conflict");
}
