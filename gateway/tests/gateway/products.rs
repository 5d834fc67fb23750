//! Tests the API endpoints that create, update, read and list products.

use serde_json::{Value, json};

use crate::fixture::{
    ADMIN_TOKEN, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth, product_body, service_auth_gateway,
};

#[tokio::test]
async fn product_is_created_with_defaults() {
    let fixture = gateway_without_buyer_auth();
    let response = fixture.put_product("phone", json!({})).await;
    let json = response.assert_status(201);
    assert_eq!(response.header("location"), Some("/v1/products/phone"));
    assert_eq!(response.header("etag"), Some("\"1\""));
    let created_at = response.string_field("created_at");
    let expected = json!({
        "id": "phone", "name": "Phone", "price": { "amount": 99_900, "currency": "usd" }, "stock": 10,
        "max_per_buyer": 1, "max_per_buyer_in_group": null, "hold_seconds": 600, "opens_at": null,
        "closes_at": null, "payment": "external", "lanes": 1, "status": "open", "revision": 1, "created_at": created_at,
        "sku": null, "description": null, "image_url": null, "metadata": {}, "position": null,
        "buyer_can_edit": false, "require_charges": false, "waitlist": false, "offer_seconds": null, "article": null, "requires_code": false, "draft": false,
        "stream_url": response.string_field("stream_url"),
        "current_stock": { "total": 10, "available": 10, "held": 0, "sold": 0, "shortfall": 0,
                           "payments_protected": false, "version": json["current_stock"]["version"] },
    });
    assert_eq!(json, expected);
    let get_response = fixture.get("/v1/products/phone").bearer_token(ADMIN_TOKEN).await;
    assert_eq!(get_response.assert_status(200), expected);
    assert_eq!(get_response.header("etag"), Some("\"1\""));
}

#[tokio::test]
async fn repeated_put_changes_nothing() {
    let fixture = gateway_without_buyer_auth();
    let first = fixture.create_product("phone", json!({})).await;
    fixture.backend.advance_secs(5);
    let repeated = fixture.put_product("phone", json!({})).await;
    assert_eq!(repeated.header("etag"), Some("\"1\""));
    assert_eq!(repeated.header("location"), None);
    assert_eq!(repeated.assert_status(200), first);
}

#[tokio::test]
async fn read_then_put_changes_nothing() {
    let fixture = gateway_without_buyer_auth();
    let variants =
        [json!({}), json!({ "opens_at": "2026-01-01T00:00:00Z", "closes_at": "2099-01-01T00:00:00Z" })];
    for (id, fields) in ["phone", "pad"].into_iter().zip(variants) {
        fixture.create_product(id, fields).await;
        fixture.backend.advance_secs(5);
        let path = format!("/v1/products/{id}");
        let mut product = fixture.get(&path).await.assert_status(200);
        let body = product.as_object_mut().expect("JSON object");
        for read_only in ["id", "status", "current_stock", "stream_url", "revision", "created_at"] {
            body.remove(read_only).expect("read-only field is present");
        }
        let put_response = fixture.put(&path).bearer_token(ADMIN_TOKEN).json(&product).await;
        assert_eq!(put_response.header("etag"), Some("\"1\""), "{id}");
        let get_response = fixture.get(&path).bearer_token(ADMIN_TOKEN).await;
        assert_eq!(put_response.assert_status(200), get_response.assert_status(200), "{id}");
    }
}

#[tokio::test]
async fn put_updates_fields_except_initial_stock() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let fields = json!({
        "name": "Phone 2", "price": { "amount": 5, "currency": "eur" }, "max_per_buyer": 3,
        "max_per_buyer_in_group": 4, "hold_seconds": 86_400, "opens_at": "2026-01-01T00:00:00Z",
        "closes_at": "2099-01-01T00:00:00.5Z", "payment": "none", "lanes": 1,
    });
    let changed = fixture.put_product("phone", fields.clone()).await;
    assert_eq!(changed.header("etag"), Some("\"2\""));
    let json = changed.assert_status(200);
    for (name, value) in fields.as_object().expect("JSON object") {
        let expected = match name.as_str() {
            "opens_at" => json!("2026-01-01T00:00:00.000Z"),
            "closes_at" => json!("2099-01-01T00:00:00.500Z"),
            _ => value.clone(),
        };
        assert_eq!(json[name], expected, "{name}");
    }
    let conflict = fixture.put_product("phone", json!({ "stock": 11 })).await;
    conflict.assert_problem_detail(409, "conflict", &["`stock`", "phone was created with"]);
    assert_eq!(conflict.json()["current_status"], "open");
}

#[tokio::test]
async fn products_are_paginated() {
    let fixture = gateway_without_buyer_auth();
    for n in 0..5 {
        fixture.create_product(&format!("p-{n}"), json!({})).await;
    }
    let mut path = "/v1/products?limit=2".to_owned();
    let mut ids = Vec::new();
    loop {
        let page = fixture.get(&path).await.assert_status(200);
        let data = page["data"].as_array().expect("JSON array").clone();
        ids.extend(data.iter().map(|product| product["id"].as_str().expect("valid id").to_owned()));
        let Value::String(cursor) = &page["next_cursor"] else {
            assert_eq!(page["has_more"], false);
            break;
        };
        assert_eq!(page["has_more"], true);
        path = format!("/v1/products?limit=2&after={cursor}");
    }
    assert_eq!(ids, ["p-0", "p-1", "p-2", "p-3", "p-4"]);
    let full_page = fixture.get("/v1/products").await.assert_status(200);
    assert_eq!(full_page["data"][0]["current_stock"]["available"], 10);
}

#[tokio::test]
async fn put_requires_admin_and_reads_require_token_in_service_mode() {
    let fixture = service_auth_gateway();
    for (token, status, code) in
        [(VIEWER_TOKEN, 403, "forbidden"), (SERVICE_TOKEN, 403, "forbidden"), ("x", 401, "unauthenticated")]
    {
        let response =
            fixture.put("/v1/products/phone").bearer_token(token).json(&product_body(json!({}))).await;
        response.assert_problem(status, code);
    }
    fixture.create_product("phone", json!({})).await;
    for path in ["/v1/products", "/v1/products/phone", "/v1/products/phone/stock"] {
        fixture.get(path).await.assert_problem(401, "unauthenticated");
        fixture.get(path).buyer("b-1").await.assert_problem(401, "unauthenticated");
        for token in [VIEWER_TOKEN, SERVICE_TOKEN, ADMIN_TOKEN] {
            fixture.get(path).bearer_token(token).await.assert_status(200);
        }
    }
    fixture.get("/v1/products/nothing").bearer_token(VIEWER_TOKEN).await.assert_problem(404, "not_found");
    fixture
        .get("/v1/products/nothing/stock")
        .bearer_token(VIEWER_TOKEN)
        .await
        .assert_problem(404, "not_found");
}

#[tokio::test]
async fn price_outside_provider_limits_is_rejected() {
    let fixture = gateway_without_buyer_auth();
    let price = |amount: u64, currency: &str| json!({ "amount": amount, "currency": currency });
    for (price, buyer_limits, error_fragments) in [
        (price(0, "usd"), (1, None), ["`price.amount`", "from 50 to 99999999: "]),
        (price(49, "usd"), (1, None), ["`price.amount`", "from 50 to 99999999: "]),
        (price(100_000_000, "usd"), (1, None), ["`price.amount`", "from 50 to 99999999: "]),
        (price(550, "isk"), (1, None), ["`price.amount`", "a multiple of 100: "]),
        (price(5_000, "xxx"), (1, None), ["`price.currency`", "that the payment provider supports"]),
        (price(50_000_000, "eur"), (2, None), ["`max_per_buyer`", "at most 1 at this price"]),
        (price(99_900, "usd"), (1_002, Some(1_002)), ["`max_per_buyer`", "at most 1001 at this price"]),
        (price(100, "usd"), (u32::MAX, None), ["`max_per_buyer`", "at most 999999 at this price"]),
    ] {
        let (per_buyer, per_group) = buyer_limits;
        let fields = json!({ "price": price, "payment": "provider", "max_per_buyer": per_buyer, "max_per_buyer_in_group": per_group });
        fixture.put_product("phone", fields.clone()).await.assert_invalid_request(&error_fragments);
        let mut external_payment_fields = fields;
        external_payment_fields["payment"] = json!("external");
        fixture.put_product("cap", external_payment_fields).await;
    }
    fixture.get("/v1/products/phone").await.assert_problem(404, "not_found");
    fixture.get("/v1/products/cap").await.assert_status(200);
    for (price, buyer_limits) in [
        (price(50, "usd"), (1, None)),
        (price(99_999_999, "eur"), (1, None)),
        (price(500, "isk"), (1, None)),
        (price(99_900, "usd"), (1_001, None)),
        (price(99_900, "usd"), (5_000, Some(2))),
        (price(99, "usd"), (u32::MAX, None)),
    ] {
        let (per_buyer, per_group) = buyer_limits;
        let fields = json!({ "price": price, "payment": "provider", "max_per_buyer": per_buyer, "max_per_buyer_in_group": per_group });
        let put_response = fixture.put_product("phone", fields).await;
        assert!(
            matches!(put_response.status, 200 | 201),
            "{price} {buyer_limits:?}: {}",
            put_response.text()
        );
    }
}

#[tokio::test]
async fn updates_keep_omitted_checkout_settings() {
    let fixture = gateway_without_buyer_auth();
    let settings =
        |product: Value| [&product["buyer_can_edit"], &product["require_charges"]].map(Clone::clone);
    assert_eq!(
        settings(fixture.create_product("phone", json!({ "buyer_can_edit": true })).await),
        [true, false]
    );
    let patched = fixture.patch_product("phone", &json!({ "require_charges": true })).await;
    assert_eq!(settings(patched.assert_status(200)), [true, true]);
    for fields in [json!({ "name": "Other" }), json!({ "sku": "P-1" })] {
        assert_eq!(settings(fixture.put_product("phone", fields).await.assert_status(200)), [true, true]);
    }
    let reset = fixture.patch_product("phone", &json!({ "buyer_can_edit": null })).await;
    assert_eq!(settings(reset.assert_status(200)), [false, true]);
}

#[tokio::test]
async fn only_external_payment_allows_hold_of_two_weeks() {
    let fixture = gateway_without_buyer_auth();
    let product = fixture.create_product("phone", json!({ "hold_seconds": 1_209_600 })).await;
    assert_eq!(product["hold_seconds"], 1_209_600);
    let patched = fixture.patch_product("phone", &json!({ "payment": "provider" })).await;
    patched.assert_invalid_request(&["`hold_seconds`", "86400"]);
}
