//! Tests partial and conditional changes to products and stock, and changes to a whole product group.

use serde_json::{Value, json};

use crate::client::TestResponse;
use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, gateway_without_buyer_auth, product_body};

#[tokio::test]
async fn patch_changes_only_given_fields() {
    let gateway = gateway_without_buyer_auth();
    let fields = json!({ "opens_at": "2999-01-01T00:00:00Z", "max_per_buyer": 3, "sku": "A", "metadata": { "a": "1", "b": "2", "c": "3" } });
    let mut expected = gateway.create_product("phone", fields).await;
    let patched =
        gateway.patch_product("phone", &json!({ "price": { "amount": 5 } })).await.assert_status(200);
    expected["price"]["amount"] = json!(5);
    expected["revision"] = json!(2);
    expected["current_stock"]["version"] = json!(2);
    expected["stream_url"] = patched["stream_url"].clone();
    assert_eq!(patched, expected);

    let patch = json!({ "opens_at": null, "sku": null, "metadata": { "a": null, "b": "", "d": "4" } });
    let patched = gateway.patch_product("phone", &patch).await.assert_status(200);
    assert_eq!((&patched["status"], &patched["sku"]), (&json!("open"), &Value::Null));
    assert_eq!(patched["metadata"], json!({ "c": "3", "d": "4" }));
}

#[tokio::test]
async fn patch_is_validated_with_stored_fields() {
    let gateway = gateway_without_buyer_auth();
    gateway.patch_product("phone", &json!({})).await.assert_problem(404, "not_found");
    gateway.create_product("phone", json!({ "price": { "amount": 1, "currency": "usd" } })).await;
    for (patch, cause) in [
        (json!({ "payment": "provider" }), "price.amount"),
        (json!({ "stock": 10 }), "stock-adjustments"),
        (json!({ "name": null }), "`name`"),
        (json!({ "nmae": null }), "unknown field `nmae`"),
    ] {
        gateway.patch_product("phone", &patch).await.assert_invalid_request(&[cause]);
    }
}

#[tokio::test]
async fn patch_preserves_concurrent_edit() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let (read_gate, write_gate) = (RequestGate::new(), RequestGate::new());
    read_gate.release_one();
    gateway.backend.inject_fault(Fault::Blocked(read_gate));
    gateway.backend.inject_fault(Fault::Blocked(write_gate.clone()));
    let blocked_patch = tokio::spawn(gateway.patch_product("phone", &json!({ "sku": "A" })).send());
    write_gate.wait_for_arrival().await;
    gateway.patch_product("phone", &json!({ "name": "New" })).await.assert_status(200);
    write_gate.release_one();
    let result = blocked_patch.await.expect("task does not panic");
    assert_eq!([result.string_field("sku"), result.string_field("name")], ["A", "New"]);
}

#[tokio::test]
async fn put_keeps_omitted_details() {
    let gateway = gateway_without_buyer_auth();
    let fields = json!({ "sku": "A", "description": "Text", "metadata": { "a": "1" }, "paused": true, "max_per_buyer": 3 });
    gateway.create_product("phone", fields).await;
    let summary = |product: &Value| {
        json!(["sku", "description", "metadata", "status", "max_per_buyer"].map(|name| &product[name]))
    };
    let product = gateway.put_product("phone", json!({})).await.assert_status(200);
    assert_eq!(summary(&product), json!(["A", "Text", { "a": "1" }, "paused", 3]));
    let cleared =
        gateway.put_product("phone", json!({ "sku": null, "metadata": null })).await.assert_status(200);
    assert_eq!(summary(&cleared), json!([null, "Text", {}, "paused", 3]));
    let mut product = product;
    product["revision"] = cleared["revision"].clone();
    assert_eq!(
        summary(&gateway.put_product("phone", product.clone()).await.assert_status(200)),
        summary(&product)
    );
    gateway.put_product("phone", product.clone()).await.assert_problem(412, "precondition_failed");
    gateway.put_product("other", product).await.assert_invalid_request(&["`id` differs"]);
}

#[tokio::test]
async fn group_is_paused_scheduled_and_resumed() {
    let gateway = gateway_without_buyer_auth();
    for id in ["shoe.1", "shoe.2", "shoes"] {
        gateway.create_product(id, json!({})).await;
    }
    let statuses = async || {
        let page = gateway.get("/v1/products").await.assert_status(200);
        json!([0, 1, 2].map(|index| &page["data"][index]["status"]))
    };
    let paused = gateway.admin_post("/v1/groups/shoe/pause", "1").await.assert_status(200);
    assert_eq!(paused, json!({ "group": "shoe", "products": 2, "changed": 2, "skipped": 0 }));
    let schedule = |key, body| {
        gateway.post("/v1/groups/shoe/schedule").bearer_token(ADMIN_TOKEN).idempotency_key(key).json(&body)
    };
    schedule("1", json!({ "opens_at": "2999-01-01T00:00:00+02:00" })).await.assert_status(200);
    assert_eq!(statuses().await, json!(["paused", "paused", "open"]));
    gateway.admin_post("/v1/groups/shoe/resume", "1").await.assert_status(200);
    let close_before_opening = schedule("2", json!({ "closes_at": "2998-01-01T00:00:00Z" }));
    close_before_opening.await.assert_invalid_request(&["close before it opens"]);
    let conditional = schedule("2", json!({ "opens_at": null })).header("If-Match", "\"1\"");
    conditional.await.assert_invalid_request(&["If-Match"]);
    assert_eq!(statuses().await, json!(["scheduled", "scheduled", "open"]));
    gateway.admin_post("/v1/groups/sho/pause", "1").await.assert_problem(404, "not_found");
}

#[tokio::test]
async fn stock_adjustment_accepts_total_or_on_hand_count() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    gateway.buy("phone", "alice").await;
    gateway.reserve("phone", "bob").await;
    let adjust = |mut body: Value| {
        body["reason"] = json!("sync");
        gateway
            .post("/v1/products/phone/stock-adjustments")
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key(&body.to_string())
            .json(&body)
    };
    assert_eq!(adjust(json!({ "total": 5 })).await.assert_status(201)["delta"], -5);
    assert_eq!(adjust(json!({ "on_hand": 5, "expected_sold": 1 })).await.assert_status(201)["delta"], 1);
    for field in ["delta", "total"] {
        let stale = adjust(json!({ field: 9, "expected_sold": 0 })).await;
        assert_eq!(stale.assert_problem(412, "precondition_failed")["sold"], 1);
    }
    adjust(json!({ "on_hand": 9 })).await.assert_invalid_request(&["`expected_sold`"]);
    adjust(json!({ "delta": 1, "total": 9 })).await.assert_invalid_request(&["exactly one"]);
    assert_eq!(gateway.stock_counts("phone").await, [6, 4, 1, 1]);
}

#[tokio::test]
async fn if_match_applies_to_every_change_of_a_product() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let stale = gateway.patch_product("phone", &json!({ "name": "New" })).header("If-Match", "\"2\"");
    stale.await.assert_problem(412, "precondition_failed");
    for (verb, body, status) in [
        ("stock-adjustments", json!({ "delta": 1, "reason": "found" }), 201),
        ("pause", json!({}), 200),
        ("resume", json!({}), 200),
        ("archive", json!({}), 200),
    ] {
        let send = |etag| {
            gateway
                .post(&format!("/v1/products/phone/{verb}"))
                .bearer_token(ADMIN_TOKEN)
                .idempotency_key("k")
                .header("If-Match", etag)
                .json(&body)
        };
        send("\"2\"").await.assert_problem(412, "precondition_failed");
        send("\"1\"").await.assert_status(status);
    }
}

async fn put_with_precondition(
    gateway: &GatewayFixture,
    header: &'static str,
    value: &str,
    price: u64,
) -> TestResponse {
    let body = product_body(json!({ "price": { "amount": price, "currency": "usd" } }));
    gateway.put("/v1/products/phone").bearer_token(ADMIN_TOKEN).header(header, value).json(&body).await
}

#[tokio::test]
async fn matching_precondition_allows_update() {
    let gateway = gateway_without_buyer_auth();
    put_with_precondition(&gateway, "If-None-Match", "*", 1).await.assert_status(201);
    put_with_precondition(&gateway, "If-Match", "\"1\"", 2).await.assert_status(200);
    put_with_precondition(&gateway, "If-Match", "*", 3).await.assert_status(200);
    put_with_precondition(&gateway, "If-Match", "\"1\", \"3\"", 4).await.assert_status(200);
    assert_eq!(gateway.get("/v1/products/phone").await.header("etag"), Some("\"4\""));
}

#[tokio::test]
async fn failed_precondition_prevents_update() {
    let gateway = gateway_without_buyer_auth();
    for value in ["*", "\"1\"", "\"1\", \"2\"", "\"other\""] {
        let problem = put_with_precondition(&gateway, "If-Match", value, 1)
            .await
            .assert_problem(412, "precondition_failed");
        assert_eq!(problem["revision"], 0, "{value}");
    }
    put_with_precondition(&gateway, "If-None-Match", "*", 1).await.assert_status(201);
    for (header, value) in [
        ("If-None-Match", "*"),
        ("If-Match", "\"2\""),
        ("If-Match", "\"2\", \"3\""),
        ("If-Match", "W/\"1\""),
        ("If-Match", "\"other\""),
    ] {
        let problem = put_with_precondition(&gateway, header, value, 9)
            .await
            .assert_problem(412, "precondition_failed");
        assert_eq!(problem["revision"], 1, "{header}: {value}");
    }
    assert_eq!(gateway.get("/v1/products/phone").await.assert_status(200)["price"]["amount"], 1);
}

#[tokio::test]
async fn malformed_precondition_is_rejected() {
    let gateway = gateway_without_buyer_auth();
    put_with_precondition(&gateway, "If-Match", "1", 1).await.assert_invalid_request(&["`If-Match`"]);
    put_with_precondition(&gateway, "If-None-Match", "\"1\"", 1)
        .await
        .assert_invalid_request(&["`If-None-Match`"]);
}
