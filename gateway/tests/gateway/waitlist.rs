//! Tests the waitlist on which buyers wait for units of a sold-out product.

use serde_json::{Value, json};

use crate::access_mode::{one_slot_queue_settings, set_access_mode, timestamp_after_secs};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, gateway_without_buyer_auth};

const WAITLIST_PATH: &str = "/v1/products/shoe.42/waitlist";

async fn gateway_with_sold_out_product() -> GatewayFixture {
    let fixture = gateway_without_buyer_auth();
    let fields = json!({ "stock": 0, "max_per_buyer": 2, "waitlist": true, "offer_seconds": 90 });
    fixture.create_product("shoe.42", fields).await;
    fixture
}

async fn add_one_unit(fixture: &GatewayFixture) {
    let adjustment = fixture
        .post("/v1/products/shoe.42/stock-adjustments")
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("restock");
    adjustment.json(&json!({ "delta": 1, "reason": "delivery" })).await.assert_status(201);
}

async fn get_waitlist_entry(fixture: &GatewayFixture, buyer: &str) -> Value {
    fixture.get(WAITLIST_PATH).buyer(buyer).await.assert_status(200)
}

#[tokio::test]
async fn product_update_keeps_waitlist_settings_that_it_omits() {
    let fixture = gateway_with_sold_out_product().await;
    let settings = |product: Value| json!([product["waitlist"], product["offer_seconds"]]);
    let replaced = fixture.put_product("shoe.42", json!({ "stock": 0, "sku": "S-42" })).await;
    assert_eq!(settings(replaced.assert_status(200)), json!([true, 90]));
    for (patch, expected) in [
        (json!({ "name": "Shoe" }), json!([true, 90])),
        (json!({ "offer_seconds": 1_209_600 }), json!([true, 1_209_600])),
        (json!({ "offer_seconds": null, "waitlist": null }), json!([false, null])),
    ] {
        assert_eq!(settings(fixture.patch_product("shoe.42", &patch).await.assert_status(200)), expected);
    }
    for patch in [json!({ "offer_seconds": 0 }), json!({ "offer_seconds": 86_401, "payment": "none" })] {
        fixture
            .patch_product("shoe.42", &patch)
            .await
            .assert_invalid_request(&["`offer_seconds`", "1 to 86400"]);
    }
}

#[tokio::test]
async fn free_unit_is_offered_to_each_entry_in_turn() {
    let fixture = gateway_with_sold_out_product().await;
    let two_unit_entry =
        fixture.post(WAITLIST_PATH).buyer("pair").json(&json!({ "quantity": 2 })).await.assert_status(200);
    let expected_waiting_entry = json!({
        "product_id": "shoe.42", "quantity": 2, "status": "waiting", "position": 1, "ahead": 0,
        "reservation_id": null, "expires_at": null,
    });
    assert_eq!(two_unit_entry, expected_waiting_entry);
    for (position, buyer) in (2..).zip(["ann", "bob", "cy", "dee"]) {
        for _ in 0..2 {
            assert_eq!(
                fixture.post(WAITLIST_PATH).buyer(buyer).await.assert_status(200)["position"],
                position
            );
        }
    }
    add_one_unit(&fixture).await;
    let offer = get_waitlist_entry(&fixture, "ann").await;
    assert_eq!(
        (&offer["status"], &offer["expires_at"]),
        (&json!("offered"), &json!(timestamp_after_secs(&fixture, 90)))
    );
    fixture.reservation_request("shoe.42", "eve", "k", 1).await.assert_problem(409, "sold_out");
    let reservation_path = format!("/v1/reservations/{}", offer["reservation_id"].as_str().expect("an id"));
    fixture.delete(&reservation_path).buyer("ann").await.assert_status(200);
    assert_eq!(get_waitlist_entry(&fixture, "ann").await["status"], "declined");
    fixture.backend.advance_secs(90);
    assert_eq!(get_waitlist_entry(&fixture, "bob").await["status"], "expired");
    assert_eq!(fixture.delete(WAITLIST_PATH).buyer("cy").await.status, 204);
    fixture.get(WAITLIST_PATH).buyer("cy").await.assert_problem(404, "not_found");
    let offer = get_waitlist_entry(&fixture, "dee").await;
    fixture
        .confirm_payment(offer["reservation_id"].as_str().expect("an id"), 99_900, "usd")
        .await
        .assert_status(200);
    assert_eq!(get_waitlist_entry(&fixture, "dee").await["status"], "purchased");

    assert_eq!(get_waitlist_entry(&fixture, "pair").await, expected_waiting_entry);
    fixture.admin_post("/v1/products/shoe.42/archive", "k").await.assert_status(200);
    assert_eq!(get_waitlist_entry(&fixture, "pair").await["status"], "sale_ended");
}

#[tokio::test]
async fn refused_waitlist_join_reports_the_cause() {
    let fixture = gateway_with_sold_out_product().await.with_phone_product().await;
    let join = |buyer, quantity: u32| {
        fixture.post(WAITLIST_PATH).buyer(buyer).json(&json!({ "quantity": quantity }))
    };
    join("ann", 0).await.assert_invalid_request(&["`quantity`"]);
    join("ann", 3).await.assert_problem(403, "limit_reached");
    join("ann", 2).await.assert_status(200);
    join("cy", 2).await.assert_status(200);
    assert_eq!(join("cy", 1).await.assert_status(200)["quantity"], 1);
    join("cy", 2).await.assert_problem_detail(409, "conflict", &["another product or quantity", "DELETE"]);
    assert_eq!(fixture.delete(WAITLIST_PATH).buyer("cy").await.status, 204);
    fixture.post("/v1/products/hat/waitlist").buyer("ann").await.assert_problem(404, "not_found");
    fixture.post("/v1/products/phone/waitlist").buyer("ann").await.assert_problem_detail(
        409,
        "conflict",
        &["`waitlist`"],
    );
    add_one_unit(&fixture).await;
    join("bob", 1).await.assert_problem_detail(409, "conflict", &["available now"]);

    set_access_mode(&fixture, &one_slot_queue_settings()).await.assert_problem(409, "buyers_waiting");
    assert_eq!(
        fixture.delete("/v1/products/shoe.42/waitlist/entries").bearer_token(ADMIN_TOKEN).await.status,
        204
    );
    fixture.get(WAITLIST_PATH).buyer("ann").await.assert_problem(404, "not_found");
    set_access_mode(&fixture, &one_slot_queue_settings()).await.assert_status(200);
    join("ann", 2).await.assert_problem(403, "not_admitted");
}

#[tokio::test]
async fn retried_join_of_a_served_entry_creates_no_second_order() {
    let fixture = gateway_without_buyer_auth();
    let fields = json!({ "stock": 0, "max_per_buyer": 2, "waitlist": true, "payment": "none" });
    fixture.create_product("shoe.42", fields).await;
    let join = || fixture.post(WAITLIST_PATH).buyer("ann").idempotency_key("join");
    let first = join().await.assert_status(200);
    add_one_unit(&fixture).await;
    assert_eq!(join().await.assert_status(200), first);
    assert_eq!(get_waitlist_entry(&fixture, "ann").await["status"], "purchased");
    join().json(&json!({ "quantity": 2 })).await.assert_problem(422, "idempotency_key_reused");
}

#[tokio::test]
async fn retried_leave_or_clear_keeps_a_later_entry() {
    let fixture = gateway_with_sold_out_product().await;
    for path in [WAITLIST_PATH, "/v1/products/shoe.42/waitlist/entries"] {
        for status in [404, 200] {
            fixture.post(WAITLIST_PATH).buyer("ann").await.assert_status(200);
            let remove =
                fixture.delete(path).bearer_token(ADMIN_TOKEN).buyer("ann").idempotency_key("remove");
            assert_eq!(remove.await.status, 204);
            assert_eq!(fixture.get(WAITLIST_PATH).buyer("ann").await.status, status, "{path}");
        }
    }
}
