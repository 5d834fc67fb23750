//! A buyer's place in a queue.

use serde_json::{Value, json};

use crate::access::{QUEUE, one_slot, patch_queue, time_in, with_mode};
use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, open_mode, service_mode};
use crate::jwt;

async fn join(shop: &Fixture, buyer: &str) -> Value {
    shop.post(QUEUE).buyer(buyer).await.assert_status(200)
}

async fn place(shop: &Fixture, buyer: &str) -> Value {
    shop.get(QUEUE).buyer(buyer).await.assert_status(200)
}

#[tokio::test]
async fn buyer_waits_is_admitted_and_buys() {
    let shop = with_mode(open_mode(), json!({ "mode": "queue", "max_active": 1, "message": "Hello" })).await;
    let admitted = json!({
        "group": "shoe", "status": "admitted", "position": null, "ahead": null, "estimated_wait_seconds": null,
        "poll_after_seconds": 2, "expires_at": time_in(&shop, 300), "state": "admitting", "opens_at": null,
        "message": "Hello",
    });
    assert_eq!(join(&shop, "ann").await, admitted);
    join(&shop, "bob").await;
    join(&shop, "cy").await;
    for request in [shop.post(QUEUE).json(&json!({})), shop.get(QUEUE)] {
        let response = request.buyer("cy").await;
        assert_eq!(response.header("cache-control"), Some("no-store"));
        let place = response.assert_status(200);
        assert_eq!(
            ["status", "position", "ahead"].map(|name| &place[name]),
            [&json!("waiting"), &json!(2), &json!(1)]
        );
        assert!(place["estimated_wait_seconds"].as_u64() > Some(0), "{place}");
    }

    shop.buy("shoe.42", "ann").await;
    assert_eq!(join(&shop, "ann").await["status"], "done");
    assert_eq!(place(&shop, "bob").await["status"], "admitted");
    shop.backend.advance_secs(300);
    assert_eq!(place(&shop, "bob").await["status"], "expired");
    assert_eq!(join(&shop, "bob").await["position"], 1);

    assert_eq!(shop.delete(QUEUE).buyer("cy").await.status, 204);
    for request in [shop.get(QUEUE), shop.delete(QUEUE)] {
        request.buyer("cy").await.assert_detail(404, "not_found", &["no place", "POST"]);
    }
    assert_eq!(place(&shop, "bob").await["status"], "admitted");
}

#[tokio::test]
async fn every_attempt_requires_admission() {
    let shop = with_mode(open_mode(), one_slot()).await;
    shop.create_product("shoe.free", json!({ "payment": "none" })).await;
    shop.create_product("shoe.gone", json!({ "stock": 0 })).await;
    shop.create_product("shoe.pair", json!({ "max_per_buyer": 2 })).await;
    join(&shop, "ann").await;
    let hold = shop.reserve("shoe.pair", "ann").await;
    shop.backend.advance_secs(300);
    let one = json!({ "quantity": 1 });
    for request in [
        shop.attempt("shoe.42", "bob", "k", 1),
        shop.attempt("shoe.42", "bob", "k", 1).token(ADMIN),
        shop.attempt("shoe.gone", "bob", "k", 1),
        shop.post("/v1/products/shoe.free/purchases").buyer("bob").key("k").json(&one),
        shop.patch_reservation(&hold, &json!({ "quantity": 2 })).token(SERVICE),
    ] {
        let refused = request.await;
        refused.assert_detail(403, "not_admitted", &["queue"]);
        assert_eq!(refused.json()["mode"], "queue");
    }
    shop.assert_metric("flashsale_attempts_total{outcome=\"not_admitted\"} 4").await;
    join(&shop, "bob").await;
    shop.attempt("shoe.42", "bob", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn join_is_refused_with_its_cause() {
    let shop = with_mode(open_mode().with_phone().await, one_slot()).await;
    let join_group = |group: &str| shop.post(&format!("/v1/groups/{group}/queue")).buyer("cy");
    join_group("hat").await.assert_detail(404, "not_found", &["no products"]);
    join_group("shoe.42").await.assert_invalid(&["`group`"]);
    join_group("shoe").json(&json!({ "quantity": 1 })).await.assert_invalid(&["unknown field"]);
    join_group("phone").await.assert_detail(409, "conflict", &["`open`", "reserve directly"]);

    patch_queue(&shop, &json!({ "max_waiting": 1, "paused": true })).await.assert_status(200);
    join(&shop, "bob").await;
    assert_eq!(join_group("shoe").await.assert_problem(409, "queue_full")["limit"], 1);
    let erase = shop.post("/v1/buyers/bob/erase").token(ADMIN).await;
    erase.assert_detail(409, "conflict", &["in a queue"]);

    shop.admin_post("/v1/products/shoe.42/archive", "k").await.assert_status(200);
    join_group("shoe").await.assert_problem(410, "sale_ended");
    let ended = place(&shop, "bob").await;
    assert_eq!(ended["state"], "ended");
    assert!(ended["poll_after_seconds"].as_u64() >= Some(45), "the sale can be extended: {ended}");
}

#[tokio::test]
async fn early_buyers_have_no_position_until_the_shuffle() {
    let shop = open_mode();
    let opens_at = time_in(&shop, 3_600);
    let shop = with_mode(shop, json!({ "mode": "queue", "max_active": 1, "opens_at": opens_at })).await;
    let early = join(&shop, "ann").await;
    assert_eq!((&early["state"], &early["position"]), (&json!("scheduled"), &Value::Null));
    assert_eq!(early["opens_at"], opens_at);
    assert!((45..=60).contains(&early["poll_after_seconds"].as_u64().expect("a number")), "{early}");
    shop.backend.advance_secs(3_600);
    assert_eq!(place(&shop, "ann").await["state"], "shuffling");
    shop.backend.run_access_tasks();
    assert_eq!(place(&shop, "ann").await["status"], "admitted");
    let access = shop.get("/v1/groups/shoe/access").token(VIEWER).await.assert_status(200);
    assert_eq!(access["queue"]["seed"], "05".repeat(16));
}

#[tokio::test]
async fn polls_get_more_frequent_towards_the_front() {
    let settings = json!({ "mode": "queue", "max_active": 1_000, "admit_per_minute": 15, "paused": true });
    let shop = with_mode(open_mode(), settings).await;
    for buyer in 0..100 {
        join(&shop, &format!("b-{buyer}")).await;
    }
    let delays = async |buyer: &str| {
        let mut delays = Vec::new();
        for _ in 0..50 {
            delays.push(place(&shop, buyer).await["poll_after_seconds"].as_u64().expect("a number"));
        }
        delays.sort_unstable();
        (delays[0], delays[49])
    };
    let is_spread_within = |(min, max), range: std::ops::RangeInclusive<u64>| {
        min < max && range.contains(&min) && range.contains(&max)
    };
    assert_eq!(delays("b-0").await, (2, 2), "the front of a paused queue");
    patch_queue(&shop, &json!({ "paused": false })).await.assert_status(200);
    assert_eq!(delays("b-1").await, (1, 1));
    assert_eq!(place(&shop, "b-20").await["estimated_wait_seconds"], 80);
    assert!(is_spread_within(delays("b-20").await, 15..=20));
    assert!(is_spread_within(delays("b-99").await, 45..=60));
    patch_queue(&shop, &json!({ "admission_seconds": 36 })).await.assert_status(200);
    assert!(is_spread_within(delays("b-99").await, 9..=12));
}

#[tokio::test]
async fn buyer_cannot_reach_another_buyers_place() {
    let shop = with_mode(jwt::shop(), one_slot()).await;
    let (ann, bob) = (jwt::token("ann"), jwt::token("bob"));
    shop.post(QUEUE).token(&ann).await.assert_status(200);
    for request in [shop.get(QUEUE), shop.delete(QUEUE)] {
        request.token(&bob).await.assert_problem(404, "not_found");
    }
    for request in [shop.post(QUEUE), shop.get(QUEUE), shop.delete(QUEUE)] {
        request.token(&bob).buyer("ann").await.assert_problem(403, "forbidden");
    }
    shop.get(QUEUE).token(SERVICE).buyer("ann").await.assert_status(200);
}

#[tokio::test]
async fn buyer_routes_require_a_buyer() {
    let shop = with_mode(service_mode(), one_slot()).await;
    let (waitlist, draw) = ("/v1/products/shoe.42/waitlist", "/v1/groups/shoe/draw/entries");
    let requests = || {
        let joins = [
            shop.post(QUEUE),
            shop.post(waitlist),
            shop.post(draw).json(&json!({ "product_id": "shoe.42" })),
        ];
        [QUEUE, waitlist, draw].into_iter().flat_map(|path| [shop.get(path), shop.delete(path)]).chain(joins)
    };
    for ((anonymous, viewer), service) in requests().zip(requests()).zip(requests()) {
        anonymous.buyer("ann").await.assert_problem(401, "unauthenticated");
        viewer.buyer("ann").token(VIEWER).await.assert_problem(403, "forbidden");
        service.token(SERVICE).await.assert_invalid(&["Buyer-Id"]);
    }
}
