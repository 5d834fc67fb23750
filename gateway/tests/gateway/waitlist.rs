//! A product's waitlist.

use serde_json::{Value, json};

use crate::access::{one_slot, set_mode, time_in};
use crate::fixture::{ADMIN, Fixture, open_mode};

const WAITLIST: &str = "/v1/products/shoe.42/waitlist";

async fn sold_out_shop() -> Fixture {
    let shop = open_mode();
    let fields = json!({ "stock": 0, "max_per_buyer": 2, "waitlist": true, "offer_seconds": 90 });
    shop.create_product("shoe.42", fields).await;
    shop
}

async fn add_one_unit(shop: &Fixture) {
    let adjustment = shop.post("/v1/products/shoe.42/stock-adjustments").token(ADMIN).key("restock");
    adjustment.json(&json!({ "delta": 1, "reason": "delivery" })).await.assert_status(201);
}

async fn entry(shop: &Fixture, buyer: &str) -> Value {
    shop.get(WAITLIST).buyer(buyer).await.assert_status(200)
}

#[tokio::test]
async fn product_settings_are_kept_unless_given() {
    let shop = sold_out_shop().await;
    let settings = |product: Value| json!([product["waitlist"], product["offer_seconds"]]);
    let replaced = shop.put_product("shoe.42", json!({ "stock": 0, "sku": "S-42" })).await;
    assert_eq!(settings(replaced.assert_status(200)), json!([true, 90]));
    for (patch, expected) in [
        (json!({ "name": "Shoe" }), json!([true, 90])),
        (json!({ "offer_seconds": 1_209_600 }), json!([true, 1_209_600])),
        (json!({ "offer_seconds": null, "waitlist": null }), json!([false, null])),
    ] {
        assert_eq!(settings(shop.patch_product("shoe.42", &patch).await.assert_status(200)), expected);
    }
    for patch in [json!({ "offer_seconds": 0 }), json!({ "offer_seconds": 86_401, "payment": "none" })] {
        shop.patch_product("shoe.42", &patch).await.assert_invalid(&["`offer_seconds`", "1 to 86400"]);
    }
}

#[tokio::test]
async fn free_unit_is_offered_to_each_entry_in_turn() {
    let shop = sold_out_shop().await;
    let large = shop.post(WAITLIST).buyer("pair").json(&json!({ "quantity": 2 })).await.assert_status(200);
    let waiting = json!({
        "product_id": "shoe.42", "quantity": 2, "status": "waiting", "position": 1, "ahead": 0,
        "reservation_id": null, "expires_at": null,
    });
    assert_eq!(large, waiting);
    for (position, buyer) in (2..).zip(["ann", "bob", "cy", "dee"]) {
        for _ in 0..2 {
            assert_eq!(shop.post(WAITLIST).buyer(buyer).await.assert_status(200)["position"], position);
        }
    }
    add_one_unit(&shop).await;
    let offer = entry(&shop, "ann").await;
    assert_eq!((&offer["status"], &offer["expires_at"]), (&json!("offered"), &json!(time_in(&shop, 90))));
    shop.attempt("shoe.42", "eve", "k", 1).await.assert_problem(409, "sold_out");
    let hold = format!("/v1/reservations/{}", offer["reservation_id"].as_str().expect("an id"));
    shop.delete(&hold).buyer("ann").await.assert_status(200);
    assert_eq!(entry(&shop, "ann").await["status"], "declined");
    shop.backend.advance_secs(90);
    assert_eq!(entry(&shop, "bob").await["status"], "expired");
    assert_eq!(shop.delete(WAITLIST).buyer("cy").await.status, 204);
    shop.get(WAITLIST).buyer("cy").await.assert_problem(404, "not_found");
    let offer = entry(&shop, "dee").await;
    shop.confirm(offer["reservation_id"].as_str().expect("an id"), 99_900, "usd").await.assert_status(200);
    assert_eq!(entry(&shop, "dee").await["status"], "purchased");

    assert_eq!(entry(&shop, "pair").await, waiting);
    shop.admin_post("/v1/products/shoe.42/archive", "k").await.assert_status(200);
    assert_eq!(entry(&shop, "pair").await["status"], "sale_ended");
}

#[tokio::test]
async fn join_is_refused_with_its_cause() {
    let shop = sold_out_shop().await.with_phone().await;
    let join = |buyer, quantity: u32| shop.post(WAITLIST).buyer(buyer).json(&json!({ "quantity": quantity }));
    join("ann", 0).await.assert_invalid(&["`quantity`"]);
    join("ann", 3).await.assert_problem(403, "limit_reached");
    join("ann", 2).await.assert_status(200);
    join("ann", 1).await.assert_detail(409, "conflict", &["another product or quantity", "DELETE"]);
    shop.post("/v1/products/hat/waitlist").buyer("ann").await.assert_problem(404, "not_found");
    shop.post("/v1/products/phone/waitlist").buyer("ann").await.assert_detail(
        409,
        "conflict",
        &["`waitlist`"],
    );
    add_one_unit(&shop).await;
    join("bob", 1).await.assert_detail(409, "conflict", &["available now"]);

    set_mode(&shop, &one_slot()).await.assert_problem(409, "buyers_waiting");
    assert_eq!(shop.delete("/v1/products/shoe.42/waitlist/entries").token(ADMIN).await.status, 204);
    shop.get(WAITLIST).buyer("ann").await.assert_problem(404, "not_found");
    set_mode(&shop, &one_slot()).await.assert_status(200);
    join("ann", 2).await.assert_problem(403, "not_admitted");
}
