//! Conditional updates with `If-Match` and `If-None-Match`.

use serde_json::json;

use crate::client::TestResponse;
use crate::fixture::{ADMIN, Fixture, open_mode, product_body};

async fn put_if(shop: &Fixture, header: &'static str, value: &str, price: u64) -> TestResponse {
    let body = product_body(json!({ "price": { "amount": price, "currency": "usd" } }));
    shop.put("/v1/products/phone").token(ADMIN).header(header, value).json(&body).send().await
}

#[tokio::test]
async fn matching_precondition_allows_update() {
    let shop = open_mode();
    put_if(&shop, "If-None-Match", "*", 1).await.assert_status(201);
    put_if(&shop, "If-Match", "\"1\"", 2).await.assert_status(200);
    put_if(&shop, "If-Match", "*", 3).await.assert_status(200);
    put_if(&shop, "If-Match", "\"1\", \"3\"", 4).await.assert_status(200);
    assert_eq!(shop.get("/v1/products/phone").send().await.header("etag"), Some("\"4\""));
}

#[tokio::test]
async fn failed_precondition_prevents_update() {
    let shop = open_mode();
    for value in ["*", "\"1\"", "\"1\", \"2\"", "\"other\""] {
        let problem = put_if(&shop, "If-Match", value, 1).await.assert_problem(412, "precondition_failed");
        assert_eq!(problem["revision"], 0, "{value}");
    }
    put_if(&shop, "If-None-Match", "*", 1).await.assert_status(201);
    for (header, value) in [
        ("If-None-Match", "*"),
        ("If-Match", "\"2\""),
        ("If-Match", "\"2\", \"3\""),
        ("If-Match", "W/\"1\""),
        ("If-Match", "\"other\""),
    ] {
        let problem = put_if(&shop, header, value, 9).await.assert_problem(412, "precondition_failed");
        assert_eq!(problem["revision"], 1, "{header}: {value}");
    }
    assert_eq!(shop.get("/v1/products/phone").send().await.assert_status(200)["price"]["amount"], 1);
}

#[tokio::test]
async fn malformed_precondition_is_rejected() {
    let shop = open_mode();
    put_if(&shop, "If-Match", "1", 1).await.assert_detail(400, "invalid_request", &["`If-Match`"]);
    put_if(&shop, "If-None-Match", "\"1\"", 1).await.assert_detail(
        400,
        "invalid_request",
        &["`If-None-Match`"],
    );
}
