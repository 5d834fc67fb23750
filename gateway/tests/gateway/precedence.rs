//! When a request has several errors, the one with the highest precedence is returned.

use serde_json::json;

use crate::client::TestRequest;
use crate::fixture::{ADMIN, Fixture, VIEWER, open_mode, product_body, service_mode};

fn attempt(shop: &Fixture, product: &str) -> TestRequest {
    shop.post(&format!("/v1/products/{product}/reservations"))
}

#[tokio::test]
async fn malformed_request_precedes_bad_credentials() {
    let shop = service_mode();
    let with_bad_token = |request: TestRequest| request.token("nobody");
    let invalid = json!({ "quantity": 0 });
    with_bad_token(attempt(&shop, "nothing"))
        .key("k")
        .json(&invalid)
        .send()
        .await
        .assert_problem(400, "invalid_request");
    with_bad_token(attempt(&shop, "nothing"))
        .key("k")
        .text("text/plain", "")
        .send()
        .await
        .assert_problem(415, "invalid_request");
    let long = "x".repeat(20_000);
    with_bad_token(attempt(&shop, "nothing"))
        .key("k")
        .text("application/json", &long)
        .send()
        .await
        .assert_problem(413, "invalid_request");
    let valid = json!({ "quantity": 1 });
    with_bad_token(attempt(&shop, "nothing"))
        .json(&valid)
        .send()
        .await
        .assert_problem(400, "idempotency_key_missing");
    with_bad_token(attempt(&shop, "a%20b"))
        .key("k")
        .json(&valid)
        .send()
        .await
        .assert_problem(400, "invalid_request");
    with_bad_token(attempt(&shop, "nothing"))
        .key("k")
        .buyer("a b")
        .json(&valid)
        .send()
        .await
        .assert_problem(400, "invalid_request");
    with_bad_token(shop.get("/v1/reservations?limit=0")).send().await.assert_problem(400, "invalid_request");
    with_bad_token(shop.put("/v1/products/x"))
        .header("If-Match", "1")
        .json(&product_body(json!({})))
        .send()
        .await
        .assert_problem(400, "invalid_request");
    with_bad_token(shop.delete("/v1/products")).send().await.assert_problem(405, "invalid_request");
}

#[tokio::test]
async fn invalid_field_precedes_missing_key() {
    let shop = open_mode();
    attempt(&shop, "nothing")
        .json(&json!({ "quantity": 0 }))
        .send()
        .await
        .assert_problem(400, "invalid_request");
}

#[tokio::test]
async fn credentials_precede_not_found() {
    let shop = service_mode();
    let body = json!({ "quantity": 1 });
    attempt(&shop, "nothing").key("k").json(&body).send().await.assert_problem(401, "unauthenticated");
    attempt(&shop, "nothing")
        .key("k")
        .token("nobody")
        .json(&body)
        .send()
        .await
        .assert_problem(401, "unauthenticated");
    attempt(&shop, "nothing")
        .key("k")
        .token(VIEWER)
        .json(&body)
        .send()
        .await
        .assert_problem(403, "forbidden");
    let id = "0193a0c0-7001-7fff-8000-3f0c5a1d2e4f";
    shop.get(&format!("/v1/reservations/{id}")).send().await.assert_problem(401, "unauthenticated");
    shop.get(&format!("/v1/refunds/{id}")).send().await.assert_problem(401, "unauthenticated");
    shop.get("/v1/products/nothing/orders").send().await.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn idempotency_precedes_sale_state() {
    let shop = open_mode();
    shop.put_product("phone", json!({ "max_per_buyer": 5 })).await.assert_status(201);
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_status(201);
    shop.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    shop.attempt("phone", "b-1", "k", 2).send().await.assert_problem(422, "idempotency_key_reused");
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_status(201);
    shop.attempt("phone", "b-1", "other", 1).send().await.assert_problem(403, "sale_paused");
}

#[tokio::test]
async fn sale_window_is_checked_first_and_stock_last() {
    let shop = open_mode();
    let fields = |opens_at: &str| json!({ "stock": 1, "opens_at": opens_at });
    shop.put_product("phone", fields("2099-01-01T00:00:00Z")).await.assert_status(201);
    shop.admin_post("/v1/products/phone/pause", "p").await.assert_status(200);
    shop.attempt("phone", "b-1", "k", 9).send().await.assert_problem(403, "sale_not_started");
    shop.put_product("phone", fields("2020-01-01T00:00:00Z")).await.assert_status(200);
    shop.attempt("phone", "b-1", "k", 9).send().await.assert_problem(403, "sale_paused");
    shop.admin_post("/v1/products/phone/resume", "r").await.assert_status(200);
    shop.attempt("phone", "b-1", "k", 9).send().await.assert_problem(403, "limit_reached");
    shop.attempt("phone", "b-2", "k", 1).send().await.assert_status(201);
    shop.attempt("phone", "b-1", "k", 1).send().await.assert_problem(409, "sold_out");
}

#[tokio::test]
async fn precondition_precedes_conflict() {
    let shop = open_mode();
    shop.put_product("phone", json!({})).await.assert_status(201);
    let body = product_body(json!({ "stock": 99 }));
    let put =
        |tag: &str| shop.put("/v1/products/phone").token(ADMIN).header("If-Match", tag).json(&body).send();
    put("\"7\"").await.assert_problem(412, "precondition_failed");
    put("\"1\"").await.assert_problem(409, "conflict");
}
