//! Erasing buyers, and the placeholder id that replaces theirs in their records.

use gateway::EventType;
use gateway::port::SubmitError;
use serde_json::json;

use crate::backend::Fault;
use crate::client::TestRequest;
use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, open_mode, service_mode};
use crate::jwt;

const ERASED: &str = "[erased]";

fn erase(shop: &Fixture, buyer: &str) -> TestRequest {
    let encoded: String = buyer.bytes().map(|byte| format!("%{byte:02X}")).collect();
    shop.post(&format!("/v1/buyers/{encoded}/erase"))
}

fn erase_by_body(shop: &Fixture, buyer: &str) -> TestRequest {
    shop.post("/v1/buyers/erase").json(&json!({ "buyer_id": buyer }))
}

/// Sells a phone to `buyer`, ends the sale and returns the order's id.
async fn finish_sale(shop: &Fixture, buyer: &str) -> String {
    shop.create_product("phone", json!({})).await;
    let order = shop.buy("phone", buyer).await;
    shop.admin_post("/v1/products/phone/archive", "archive").await.assert_status(200);
    order
}

#[tokio::test]
async fn any_buyer_id_can_be_erased_by_either_route() {
    for buyer in ["alice", "a/b?c#d", "100%", "%41", "a+b", ".", "..", "/", "erase"] {
        for route in [erase, erase_by_body] {
            let shop = open_mode();
            let order = finish_sale(&shop, buyer).await;
            let body = route(&shop, buyer).token(ADMIN).await.assert_status(200);
            assert_eq!(body, json!({ "buyer_id": buyer, "erased": true }));
            let order = shop.order(&order).await;
            assert_eq!((&order["buyer_id"], &order["amount"]), (&ERASED.into(), &99_900.into()), "{buyer}");
        }
    }
    // Erases an unknown buyer with the id `erase`. The path must not be mistaken for `/v1/buyers/erase`.
    open_mode().post("/v1/buyers/erase/erase").token(ADMIN).await.assert_status(200);
}

#[tokio::test]
async fn refused_erasure_names_the_cause() {
    let shop = open_mode().with_phone().await;
    shop.reserve("phone", "alice").await;
    shop.buy("phone", "bob").await;
    for route in [erase, erase_by_body] {
        route(&shop, "carol").token(SERVICE).await.assert_problem(403, "forbidden");
        route(&shop, "alice").token(ADMIN).await.assert_detail(409, "conflict", &["open hold"]);
        route(&shop, "bob").token(ADMIN).await.assert_detail(409, "conflict", &["running sale"]);
        route(&shop, "two words").token(ADMIN).await.assert_invalid(&["visible ASCII"]);
        route(&shop, ERASED).token(ADMIN).await.assert_invalid(&["placeholder"]);
        shop.backend.inject(Fault::Error(SubmitError::Unavailable));
        route(&shop, "carol").token(ADMIN).await.assert_detail(503, "unavailable", &["repeat"]);
    }
}

#[tokio::test]
async fn feed_does_not_publish_the_erasure() {
    let shop = open_mode();
    finish_sale(&shop, "alice").await;
    let path = format!("/v1/events?types={}", EventType::ALL.map(EventType::as_str).join(","));
    let cursor = shop.get(&path).token(SERVICE).await.string_field("next_cursor");
    erase(&shop, "alice").token(ADMIN).await.assert_status(200);
    let page = shop.get(&format!("{path}&after={cursor}")).token(SERVICE).await.assert_status(200);
    assert_eq!((&page["data"], &page["has_more"]), (&json!([]), &json!(false)));
    assert_ne!(page["next_cursor"], cursor);
}

#[tokio::test]
async fn no_client_acts_as_the_placeholder() {
    let jwt = jwt::token(ERASED);
    for (shop, token) in [
        (open_mode(), None),
        (service_mode(), Some(SERVICE)),
        (jwt::shop(), Some(SERVICE)),
        (jwt::shop(), Some(jwt.as_str())),
    ] {
        let order = finish_sale(&shop, "alice").await;
        erase(&shop, "alice").token(ADMIN).await.assert_status(200);
        let reservation = shop.order(&order).await["reservation_id"].as_str().expect("an id").to_owned();
        let reservation = format!("/v1/reservations/{reservation}");
        for request in [
            shop.get("/v1/orders"),
            shop.get(&format!("/v1/orders/{order}")),
            shop.get(&reservation),
            shop.get(&format!("{reservation}/stream")),
            shop.delete(&reservation),
            shop.post(&format!("{reservation}/checkout")).key("k"),
            shop.post("/v1/products/phone/reservations").key("k").json(&json!({ "quantity": 1 })),
        ] {
            let request = token.into_iter().fold(request, TestRequest::token);
            let request = if token == Some(&jwt) { request } else { request.buyer(ERASED) };
            request.await.assert_detail(403, "forbidden", &["reserved"]);
        }
        shop.attempt("phone", ERASED, "k", 1).token(ADMIN).await.assert_problem(403, "forbidden");
    }
}

#[tokio::test]
async fn operators_filter_by_the_placeholder() {
    let shop = service_mode();
    finish_sale(&shop, "alice").await;
    erase(&shop, "alice").token(ADMIN).await.assert_status(200);
    for request in [
        shop.get("/v1/orders?consistent=true").buyer(ERASED).token(VIEWER),
        shop.get("/v1/orders").buyer(ERASED).token(ADMIN),
        shop.get("/v1/products/phone/orders?buyer_id=%5Berased%5D").token(SERVICE),
    ] {
        assert_eq!(request.await.assert_status(200)["data"][0]["buyer_id"], ERASED);
    }
}
