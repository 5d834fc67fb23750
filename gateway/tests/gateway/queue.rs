//! Tests the endpoints with which a buyer joins, polls and leaves the waiting queue of a product group.

use serde_json::{Value, json};

use crate::access_mode::{
    QUEUE_PATH, one_slot_queue_settings, patch_queue, timestamp_after_secs, with_shoe_group_in_mode,
};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, open_auth_gateway, service_auth_gateway,
};
use crate::jwt;

async fn join_queue(shop: &GatewayFixture, buyer: &str) -> Value {
    shop.post(QUEUE_PATH).buyer(buyer).await.assert_status(200)
}

async fn get_queue_entry(shop: &GatewayFixture, buyer: &str) -> Value {
    shop.get(QUEUE_PATH).buyer(buyer).await.assert_status(200)
}

#[tokio::test]
async fn buyer_waits_is_admitted_and_buys() {
    let shop = with_shoe_group_in_mode(
        open_auth_gateway(),
        json!({ "mode": "queue", "max_active": 1, "message": "Hello" }),
    )
    .await;
    let admitted = json!({
        "group": "shoe", "status": "admitted", "position": null, "ahead": null, "estimated_wait_seconds": null,
        "poll_after_seconds": 2, "expires_at": timestamp_after_secs(&shop, 300), "state": "admitting", "opens_at": null,
        "message": "Hello",
    });
    assert_eq!(join_queue(&shop, "ann").await, admitted);
    join_queue(&shop, "bob").await;
    join_queue(&shop, "cy").await;
    for request in [shop.post(QUEUE_PATH).json(&json!({})), shop.get(QUEUE_PATH)] {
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
    assert_eq!(join_queue(&shop, "ann").await["status"], "done");
    assert_eq!(get_queue_entry(&shop, "bob").await["status"], "admitted");
    shop.backend.advance_secs(300);
    assert_eq!(get_queue_entry(&shop, "bob").await["status"], "expired");
    assert_eq!(join_queue(&shop, "bob").await["position"], 1);

    assert_eq!(shop.delete(QUEUE_PATH).buyer("cy").await.status, 204);
    for request in [shop.get(QUEUE_PATH), shop.delete(QUEUE_PATH)] {
        request.buyer("cy").await.assert_problem_detail(404, "not_found", &["no place", "POST"]);
    }
    assert_eq!(get_queue_entry(&shop, "bob").await["status"], "admitted");
}

#[tokio::test]
async fn every_attempt_requires_admission() {
    let shop = with_shoe_group_in_mode(open_auth_gateway(), one_slot_queue_settings()).await;
    shop.create_product("shoe.free", json!({ "payment": "none" })).await;
    shop.create_product("shoe.gone", json!({ "stock": 0 })).await;
    shop.create_product("shoe.pair", json!({ "max_per_buyer": 2 })).await;
    join_queue(&shop, "ann").await;
    let hold = shop.reserve("shoe.pair", "ann").await;
    shop.backend.advance_secs(300);
    let one = json!({ "quantity": 1 });
    for request in [
        shop.reservation_request("shoe.42", "bob", "k", 1),
        shop.reservation_request("shoe.42", "bob", "k", 1).token(ADMIN_TOKEN),
        shop.reservation_request("shoe.gone", "bob", "k", 1),
        shop.post("/v1/products/shoe.free/purchases").buyer("bob").idempotency_key("k").json(&one),
        shop.patch_reservation(&hold, &json!({ "quantity": 2 })).token(SERVICE_TOKEN),
    ] {
        let refused = request.await;
        refused.assert_problem_detail(403, "not_admitted", &["queue"]);
        assert_eq!(refused.json()["mode"], "queue");
    }
    shop.assert_metric("flashsale_attempts_total{outcome=\"not_admitted\"} 4").await;
    join_queue(&shop, "bob").await;
    shop.reservation_request("shoe.42", "bob", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn refused_queue_join_reports_the_cause() {
    let shop =
        with_shoe_group_in_mode(open_auth_gateway().with_phone_product().await, one_slot_queue_settings())
            .await;
    let join_group = |group: &str| shop.post(&format!("/v1/groups/{group}/queue")).buyer("cy");
    join_group("hat").await.assert_problem_detail(404, "not_found", &["no products"]);
    join_group("shoe.42").await.assert_invalid_request(&["`group`"]);
    join_group("shoe").json(&json!({ "quantity": 1 })).await.assert_invalid_request(&["unknown field"]);
    join_group("phone").await.assert_problem_detail(409, "conflict", &["`open`", "reserve directly"]);

    patch_queue(&shop, &json!({ "max_waiting": 1, "paused": true })).await.assert_status(200);
    join_queue(&shop, "bob").await;
    assert_eq!(join_group("shoe").await.assert_problem(409, "queue_full")["limit"], 1);
    let erase = shop.post("/v1/buyers/bob/erase").token(ADMIN_TOKEN).await;
    erase.assert_problem_detail(409, "conflict", &["in a queue"]);

    shop.admin_post("/v1/products/shoe.42/archive", "k").await.assert_status(200);
    join_group("shoe").await.assert_problem(410, "sale_ended");
    let ended = get_queue_entry(&shop, "bob").await;
    assert_eq!(ended["state"], "ended");
    assert!(ended["poll_after_seconds"].as_u64() >= Some(45), "the sale can be extended: {ended}");
}

#[tokio::test]
async fn early_buyers_have_no_position_until_the_shuffle() {
    let shop = open_auth_gateway();
    let opens_at = timestamp_after_secs(&shop, 3_600);
    let shop =
        with_shoe_group_in_mode(shop, json!({ "mode": "queue", "max_active": 1, "opens_at": opens_at }))
            .await;
    let early = join_queue(&shop, "ann").await;
    assert_eq!((&early["state"], &early["position"]), (&json!("scheduled"), &Value::Null));
    assert_eq!(early["opens_at"], opens_at);
    assert!((45..=60).contains(&early["poll_after_seconds"].as_u64().expect("a number")), "{early}");
    shop.backend.advance_secs(3_600);
    assert_eq!(get_queue_entry(&shop, "ann").await["state"], "shuffling");
    shop.backend.run_queue_and_draw_tasks();
    assert_eq!(get_queue_entry(&shop, "ann").await["status"], "admitted");
    let access = shop.get("/v1/groups/shoe/access").token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(access["queue"]["seed"], "05".repeat(16));
}

#[tokio::test]
async fn polls_get_more_frequent_towards_the_front() {
    let settings = json!({ "mode": "queue", "max_active": 1_000, "admit_per_minute": 15, "paused": true });
    let shop = with_shoe_group_in_mode(open_auth_gateway(), settings).await;
    for buyer in 0..100 {
        join_queue(&shop, &format!("b-{buyer}")).await;
    }
    let poll_delay_range = async |buyer: &str| {
        let mut delays = Vec::new();
        for _ in 0..50 {
            delays
                .push(get_queue_entry(&shop, buyer).await["poll_after_seconds"].as_u64().expect("a number"));
        }
        delays.sort_unstable();
        (delays[0], delays[49])
    };
    let is_spread_within = |(min, max), range: std::ops::RangeInclusive<u64>| {
        min < max && range.contains(&min) && range.contains(&max)
    };
    assert_eq!(poll_delay_range("b-0").await, (2, 2), "the front of a paused queue");
    patch_queue(&shop, &json!({ "paused": false })).await.assert_status(200);
    assert_eq!(poll_delay_range("b-1").await, (1, 1));
    assert_eq!(get_queue_entry(&shop, "b-20").await["estimated_wait_seconds"], 80);
    assert!(is_spread_within(poll_delay_range("b-20").await, 15..=20));
    assert!(is_spread_within(poll_delay_range("b-99").await, 45..=60));
    patch_queue(&shop, &json!({ "admission_seconds": 36 })).await.assert_status(200);
    assert!(is_spread_within(poll_delay_range("b-99").await, 9..=12));
}

#[tokio::test]
async fn buyer_cannot_access_another_buyers_queue_entry() {
    let shop = with_shoe_group_in_mode(jwt::jwt_auth_gateway(), one_slot_queue_settings()).await;
    let (ann, bob) = (jwt::buyer_token("ann"), jwt::buyer_token("bob"));
    shop.post(QUEUE_PATH).token(&ann).await.assert_status(200);
    for request in [shop.get(QUEUE_PATH), shop.delete(QUEUE_PATH)] {
        request.token(&bob).await.assert_problem(404, "not_found");
    }
    for request in [shop.post(QUEUE_PATH), shop.get(QUEUE_PATH), shop.delete(QUEUE_PATH)] {
        request.token(&bob).buyer("ann").await.assert_problem(403, "forbidden");
    }
    shop.get(QUEUE_PATH).token(SERVICE_TOKEN).buyer("ann").await.assert_status(200);
}

#[tokio::test]
async fn buyer_routes_require_a_buyer() {
    let shop = with_shoe_group_in_mode(service_auth_gateway(), one_slot_queue_settings()).await;
    let (waitlist, draw) = ("/v1/products/shoe.42/waitlist", "/v1/groups/shoe/draw/entries");
    let requests = || {
        let joins = [
            shop.post(QUEUE_PATH),
            shop.post(waitlist),
            shop.post(draw).json(&json!({ "product_id": "shoe.42" })),
        ];
        [QUEUE_PATH, waitlist, draw]
            .into_iter()
            .flat_map(|path| [shop.get(path), shop.delete(path)])
            .chain(joins)
    };
    for ((anonymous, viewer), service) in requests().zip(requests()).zip(requests()) {
        anonymous.buyer("ann").await.assert_problem(401, "unauthenticated");
        viewer.buyer("ann").token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
        service.token(SERVICE_TOKEN).await.assert_invalid_request(&["Buyer-Id"]);
    }
}
