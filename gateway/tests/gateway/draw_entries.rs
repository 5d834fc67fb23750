//! Tests how buyers enter a lottery draw, leave it and read their result.

use serde_json::{Value, json};

use crate::access_mode::{set_access_mode, timestamp_after_secs};
use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, open_auth_gateway};

const DRAW_ENTRIES_PATH: &str = "/v1/groups/shoe/draw/entries";

/// Returns a gateway with a draw for one unit. The draw opens in 10 seconds and closes in 60. The public
/// random value that picks the winner is published 300 seconds after the close.
async fn shop_with_scheduled_draw() -> GatewayFixture {
    let shop = open_auth_gateway().with_phone_product().await;
    shop.create_product("shoe.42", json!({ "stock": 1, "max_per_buyer": 2 })).await;
    let (opens_at, closes_at) = (timestamp_after_secs(&shop, 10), timestamp_after_secs(&shop, 60));
    let settings =
        json!({ "mode": "draw", "opens_at": opens_at, "closes_at": closes_at, "offer_seconds": 90 });
    set_access_mode(&shop, &settings).await.assert_status(200);
    shop
}

fn enter_draw(shop: &GatewayFixture, buyer: &str, product: &str, quantity: Option<u32>) -> TestRequest {
    shop.post(DRAW_ENTRIES_PATH).buyer(buyer).json(&json!({ "product_id": product, "quantity": quantity }))
}

#[tokio::test]
async fn winner_gets_a_hold_and_loser_joins_the_waitlist() {
    let shop = shop_with_scheduled_draw().await;
    shop.backend.advance_secs(10);
    let response = enter_draw(&shop, "ann", "shoe.42", None).await;
    let ticket = response.string_field("ticket");
    assert!(ticket.len() == 64 && ticket.bytes().all(|digit| digit.is_ascii_hexdigit()), "{ticket}");
    let entered = json!({
        "group": "shoe", "ticket": ticket, "product_id": "shoe.42", "quantity": 1, "status": "entered",
        "reservation_id": null, "expires_at": null,
    });
    assert_eq!(response.assert_status(200), entered);
    assert_eq!(enter_draw(&shop, "ann", "shoe.42", Some(1)).await.assert_status(200), entered);
    assert_eq!(shop.get(DRAW_ENTRIES_PATH).buyer("ann").await.assert_status(200), entered);
    for buyer in ["bob", "cy"] {
        assert_ne!(enter_draw(&shop, buyer, "shoe.42", None).await.assert_status(200)["ticket"], ticket);
    }
    assert_eq!(shop.delete(DRAW_ENTRIES_PATH).buyer("cy").await.status, 204);
    shop.get(DRAW_ENTRIES_PATH).buyer("cy").await.assert_problem(404, "not_found");

    shop.backend.advance_secs(360);
    shop.backend.finish_draws();
    let won = shop.get(DRAW_ENTRIES_PATH).buyer("ann").await.assert_status(200);
    assert_eq!(
        (&won["status"], &won["expires_at"]),
        (&json!("won"), &json!(timestamp_after_secs(&shop, 90)))
    );
    let hold = format!("/v1/reservations/{}", won["reservation_id"].as_str().expect("an id"));
    assert_eq!(shop.get(&hold).buyer("ann").await.assert_status(200)["status"], "held");
    let lost = shop.get(DRAW_ENTRIES_PATH).buyer("bob").await.assert_status(200);
    assert_eq!((&lost["status"], &lost["reservation_id"]), (&json!("lost"), &Value::Null));
    assert_eq!(
        shop.get("/v1/products/shoe.42/waitlist").buyer("bob").await.assert_status(200)["position"],
        1
    );
    enter_draw(&shop, "cy", "shoe.42", None).await.assert_problem_detail(
        409,
        "conflict",
        &["`done`", "waitlist"],
    );
}

#[tokio::test]
async fn entry_is_refused_with_its_cause() {
    let shop = shop_with_scheduled_draw().await;
    enter_draw(&shop, "ann", "shoe.42", None).await.assert_problem(403, "sale_not_started");
    shop.backend.advance_secs(10);
    enter_draw(&shop, "ann", "phone", None).await.assert_invalid_request(&["`product_id`", "group"]);
    enter_draw(&shop, "ann", "shoe.42", Some(0)).await.assert_invalid_request(&["`quantity`"]);
    enter_draw(&shop, "ann", "shoe.43", None).await.assert_problem(404, "not_found");
    enter_draw(&shop, "ann", "shoe.42", Some(3)).await.assert_problem(403, "limit_reached");
    enter_draw(&shop, "ann", "shoe.42", Some(2)).await.assert_status(200);
    enter_draw(&shop, "ann", "shoe.42", Some(1)).await.assert_problem_detail(
        409,
        "conflict",
        &["already has an entry"],
    );
    let open_group = shop.post("/v1/groups/phone/draw/entries").json(&json!({ "product_id": "phone" }));
    assert_eq!(open_group.buyer("ann").await.assert_problem(409, "conflict")["mode"], "open");
    shop.reservation_request("shoe.42", "ann", "k", 1).await.assert_problem_detail(
        403,
        "not_admitted",
        &["draw/entries"],
    );

    shop.backend.advance_secs(360);
    let restock = json!({ "delta": 1, "reason": "delivery" });
    for request in [
        enter_draw(&shop, "bob", "shoe.42", None),
        shop.delete(DRAW_ENTRIES_PATH).buyer("ann"),
        shop.post("/v1/products/shoe.42/stock-adjustments")
            .token(ADMIN_TOKEN)
            .idempotency_key("k")
            .json(&restock),
        set_access_mode(&shop, &json!({ "mode": "open", "force": true })),
    ] {
        assert_eq!(request.await.assert_problem(409, "conflict")["current_status"], "closed");
    }
}
