//! Tests product catalog fields, metadata, list filters and lenient input parsing.

use gateway::backend_api::SubmitError;
use serde_json::{Value, json};

use crate::fake_backend::Fault;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth, product_body};

async fn field_of_each_listed_item(fixture: &GatewayFixture, path: &str, field: &str) -> Value {
    let page = fixture.get(path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    page["data"].as_array().expect("JSON array").iter().map(|item| item[field].clone()).collect()
}

#[tokio::test]
async fn sku_with_special_characters_is_stored_searchable_and_copied_to_orders() {
    let fixture = gateway_without_buyer_auth();
    for (id, sku) in [
        ("bell.1", "Bell - Brass - 22/25"),
        ("bell.2", "Größe-M"),
        ("bells", "gid://shopify/ProductVariant/7"),
    ] {
        assert_eq!(fixture.create_product(id, json!({ "sku": sku })).await["sku"], sku);
        let encoded: String = form_urlencoded::byte_serialize(sku.as_bytes()).collect();
        assert_eq!(
            field_of_each_listed_item(&fixture, &format!("/v1/products?sku={encoded}"), "id").await,
            json!([id])
        );
        fixture.buy(id, "alice").await;
        assert_eq!(
            field_of_each_listed_item(&fixture, &format!("/v1/products/{id}/orders"), "sku").await,
            json!([sku])
        );
    }
    assert_eq!(
        field_of_each_listed_item(&fixture, "/v1/products?group=bell", "id").await,
        json!(["bell.1", "bell.2"])
    );
    assert_eq!(
        field_of_each_listed_item(&fixture, "/v1/orders?group=bells", "product_id").await,
        json!(["bells"])
    );
}

#[tokio::test]
async fn metadata_and_long_ids_pass_to_the_order_and_its_event() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.buy("phone", "bob").await;
    let (buyer, reference) = ("b".repeat(255), "r".repeat(255));
    let metadata = json!({ "address": "Straße 1\n50667 Köln", "line2": "" });
    let body = json!({ "quantity": 1, "reference": reference, "metadata": metadata });
    let held =
        fixture.post("/v1/products/phone/reservations").buyer(&buyer).idempotency_key("k").json(&body).await;
    assert_eq!(held.assert_status(201)["metadata"], metadata);
    fixture.confirm_payment(&held.string_field("id"), 99_900, "USD").await.assert_status(200);
    for list_path in ["orders", "reservations", "products/phone/orders", "products/phone/reservations"] {
        assert_eq!(
            field_of_each_listed_item(
                &fixture,
                &format!("/v1/{list_path}?reference={reference}"),
                "metadata"
            )
            .await,
            json!([metadata])
        );
    }
    let events = fixture.get("/v1/events").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    let last = events["data"].as_array().and_then(|events| events.last()).expect("at least one event");
    assert_eq!((&last["type"], &last["data"]["metadata"]), (&json!("order"), &metadata));

    fixture.create_product("free", json!({ "payment": "none" })).await;
    let bought =
        fixture.post("/v1/products/free/purchases").buyer(&buyer).idempotency_key("k").json(&body).await;
    assert_eq!(bought.assert_status(201)["metadata"], metadata);
}

#[tokio::test]
async fn utc_offsets_upper_case_currencies_byte_order_marks_and_trailing_slashes_are_accepted() {
    let fixture = gateway_without_buyer_auth();
    let body = product_body(
        json!({ "opens_at": "2030-01-01T10:00:00+01:00", "price": { "amount": 1, "currency": "EUR" } }),
    );
    let put = fixture
        .put("/v1/products/phone/")
        .bearer_token(ADMIN_TOKEN)
        .body_with_content_type("application/json", &format!("\u{feff}{body}"));
    let created = put.await.assert_status(201);
    assert_eq!(created["opens_at"], "2030-01-01T09:00:00.000Z");
    assert_eq!(created["price"]["currency"], "eur");
    assert_eq!(fixture.get("/docs/").await.status, 200);
    assert_eq!(field_of_each_listed_item(&fixture, "/v1/products/?group=other", "id").await, json!([]));
}

#[tokio::test]
async fn product_details_are_accepted_up_to_their_limits() {
    let fixture = gateway_without_buyer_auth();
    let largest_details = json!({ "sku": "ß".repeat(255), "description": "語".repeat(20_000), "image_url": "https://shop.example/Größe M.png" });
    fixture.create_product("phone", largest_details).await;
    for (name, value) in [
        ("sku", json!("x".repeat(256))),
        ("sku", json!("a\u{1b}b")),
        ("description", json!("x".repeat(20_001))),
        ("image_url", json!("javascript:alert(1)")),
        ("metadata", json!({ "zip": 50667 })),
        ("metadata", json!({ "note": "x".repeat(501) })),
        ("metadata", json!({ "a\nb": null })),
        ("status", json!("paused")),
        ("revision", json!(7)),
    ] {
        let fields = json!({ name: value });
        fixture.patch_product("phone", &fields).await.assert_invalid_request(&[name]);
        fixture.put_product("phone", fields).await.assert_invalid_request(&[name]);
    }
}

#[tokio::test]
async fn refunds_of_an_order_are_paged() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let path = format!("/v1/orders/{}/refunds", fixture.buy("phone", "alice").await);
    for amount in 1..=3 {
        fixture
            .post(&path)
            .bearer_token(ADMIN_TOKEN)
            .idempotency_key(&amount.to_string())
            .json(&json!({ "amount": amount }))
            .await
            .assert_status(202);
    }
    assert_eq!(field_of_each_listed_item(&fixture, &path, "amount").await, json!([3, 2, 1]));
    let cursor =
        fixture.get(&format!("{path}?limit=2")).bearer_token(VIEWER_TOKEN).await.string_field("next_cursor");
    assert_eq!(
        field_of_each_listed_item(&fixture, &format!("{path}?after={cursor}"), "amount").await,
        json!([1])
    );
    fixture.get(&path).buyer("bob").await.assert_problem(401, "unauthenticated");
}

#[tokio::test]
async fn consistent_list_requires_viewer_token_and_reachable_leader() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    for list_path in ["products", "orders", "reservations", "products/phone/orders"] {
        let path = format!("/v1/{list_path}?consistent=true");
        fixture.get(&path).buyer("alice").await.assert_problem(401, "unauthenticated");
        fixture.backend.inject_fault(Fault::Error(SubmitError::Unavailable));
        fixture.get(&path).bearer_token(VIEWER_TOKEN).await.assert_problem(503, "unavailable");
        fixture.get(&path).bearer_token(VIEWER_TOKEN).await.assert_status(200);
    }
}
