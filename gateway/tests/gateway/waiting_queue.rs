//! Tests the endpoints with which a buyer joins, polls and leaves the waiting queue of a product group.

use serde_json::{Value, json};

use crate::access_mode::{
    QUEUE_PATH, one_slot_queue_settings, patch_queue, timestamp_after_secs, with_shoe_group_in_mode,
};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth,
    service_auth_gateway,
};
use crate::jwt;

async fn join_queue(fixture: &GatewayFixture, buyer: &str) -> Value {
    fixture.post(QUEUE_PATH).buyer(buyer).await.assert_status(200)
}

async fn get_queue_entry(fixture: &GatewayFixture, buyer: &str) -> Value {
    fixture.get(QUEUE_PATH).buyer(buyer).await.assert_status(200)
}

#[tokio::test]
async fn buyer_waits_is_admitted_and_buys() {
    let fixture = with_shoe_group_in_mode(
        gateway_without_buyer_auth(),
        json!({ "mode": "queue", "max_active": 1, "message": "Hello" }),
    )
    .await;
    let admitted = json!({
        "group": "shoe", "status": "admitted", "position": null, "ahead": null, "estimated_wait_seconds": null,
        "poll_after_seconds": 2, "expires_at": timestamp_after_secs(&fixture, 300), "state": "admitting", "opens_at": null,
        "message": "Hello", "stock_unlikely_to_last": false, "poll_at_departed": null,
    });
    assert_eq!(join_queue(&fixture, "ann").await, admitted);
    join_queue(&fixture, "bob").await;
    join_queue(&fixture, "cy").await;
    for request in [fixture.post(QUEUE_PATH).json(&json!({})), fixture.get(QUEUE_PATH)] {
        let response = request.buyer("cy").await;
        assert_eq!(response.header("cache-control"), Some("no-store"));
        let entry = response.assert_status(200);
        assert_eq!(
            ["status", "position", "ahead"].map(|name| &entry[name]),
            [&json!("waiting"), &json!(2), &json!(1)]
        );
        assert!(entry["estimated_wait_seconds"].as_u64() > Some(0), "{entry}");
    }

    fixture.buy("shoe.42", "ann").await;
    assert_eq!(join_queue(&fixture, "ann").await["status"], "done");
    assert_eq!(get_queue_entry(&fixture, "bob").await["status"], "admitted");
    fixture.backend.advance_secs(300);
    assert_eq!(get_queue_entry(&fixture, "bob").await["status"], "expired");
    assert_eq!(join_queue(&fixture, "bob").await["position"], 1);

    assert_eq!(fixture.delete(QUEUE_PATH).buyer("cy").await.status, 204);
    for request in [fixture.get(QUEUE_PATH), fixture.delete(QUEUE_PATH)] {
        request.buyer("cy").await.assert_problem_detail(404, "not_found", &["no place", "POST"]);
    }
    assert_eq!(get_queue_entry(&fixture, "bob").await["status"], "admitted");
}

#[tokio::test]
async fn every_way_to_reserve_requires_queue_admission() {
    let fixture = with_shoe_group_in_mode(gateway_without_buyer_auth(), one_slot_queue_settings()).await;
    fixture.create_product("shoe.free", json!({ "payment": "none" })).await;
    fixture.create_product("shoe.gone", json!({ "stock": 0 })).await;
    fixture.create_product("shoe.pair", json!({ "max_per_buyer": 2 })).await;
    join_queue(&fixture, "ann").await;
    let hold = fixture.reserve("shoe.pair", "ann").await;
    fixture.backend.advance_secs(300);
    let one_unit_body = json!({ "quantity": 1 });
    for request in [
        fixture.reservation_request("shoe.42", "bob", "k", 1),
        fixture.reservation_request("shoe.42", "bob", "k", 1).bearer_token(ADMIN_TOKEN),
        fixture.reservation_request("shoe.gone", "bob", "k", 1),
        fixture
            .post("/v1/products/shoe.free/purchases")
            .buyer("bob")
            .idempotency_key("k")
            .json(&one_unit_body),
        fixture.patch_reservation(&hold, &json!({ "quantity": 2 })).bearer_token(SERVICE_TOKEN),
    ] {
        let refused = request.await;
        refused.assert_problem_detail(403, "not_admitted", &["queue"]);
        assert_eq!(refused.json()["mode"], "queue");
    }
    fixture.assert_metric("flashsale_attempts_total{outcome=\"not_admitted\"} 4").await;
    join_queue(&fixture, "bob").await;
    fixture.reservation_request("shoe.42", "bob", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn refused_queue_join_reports_the_cause() {
    let fixture = with_shoe_group_in_mode(
        gateway_without_buyer_auth().with_phone_product().await,
        one_slot_queue_settings(),
    )
    .await;
    let join_group = |group: &str| fixture.post(&format!("/v1/groups/{group}/queue")).buyer("cy");
    join_group("hat").await.assert_problem_detail(404, "not_found", &["no products"]);
    join_group("shoe.42").await.assert_invalid_request(&["`group`"]);
    join_group("shoe").json(&json!({ "quantity": 1 })).await.assert_invalid_request(&["unknown field"]);
    join_group("phone").await.assert_problem_detail(409, "conflict", &["`open`", "reserve directly"]);

    patch_queue(&fixture, &json!({ "max_waiting": 1, "paused": true })).await.assert_status(200);
    join_queue(&fixture, "bob").await;
    assert_eq!(join_group("shoe").await.assert_problem(409, "queue_full")["limit"], 1);
    let erase = fixture.post("/v1/buyers/bob/erase").bearer_token(ADMIN_TOKEN).await;
    erase.assert_problem_detail(409, "conflict", &["in a queue"]);

    fixture.admin_post("/v1/products/shoe.42/archive", "k").await.assert_status(200);
    join_group("shoe").await.assert_problem(410, "sale_ended");
    let ended = get_queue_entry(&fixture, "bob").await;
    assert_eq!(ended["state"], "ended");
    assert!(ended["poll_after_seconds"].as_u64() >= Some(45), "the sale can be extended: {ended}");
}

#[tokio::test]
async fn buyers_who_join_before_opening_have_no_position_until_the_queue_is_shuffled() {
    let fixture = gateway_without_buyer_auth();
    let opens_at = timestamp_after_secs(&fixture, 3_600);
    let fixture =
        with_shoe_group_in_mode(fixture, json!({ "mode": "queue", "max_active": 1, "opens_at": opens_at }))
            .await;
    let early_entry = join_queue(&fixture, "ann").await;
    assert_eq!((&early_entry["state"], &early_entry["position"]), (&json!("scheduled"), &Value::Null));
    assert_eq!(early_entry["opens_at"], opens_at);
    assert!(
        (45..=60).contains(&early_entry["poll_after_seconds"].as_u64().expect("a number")),
        "{early_entry}"
    );
    fixture.backend.advance_secs(3_600);
    assert_eq!(get_queue_entry(&fixture, "ann").await["state"], "shuffling");
    fixture.backend.run_queue_and_draw_tasks();
    assert_eq!(get_queue_entry(&fixture, "ann").await["status"], "admitted");
    let group_settings =
        fixture.get("/v1/groups/shoe/access").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(group_settings["queue"]["seed"], "05".repeat(16));
}

#[tokio::test]
async fn poll_delay_shrinks_towards_the_front_of_the_queue() {
    let settings = json!({ "mode": "queue", "max_active": 1_000, "admit_per_minute": 15, "paused": true });
    let fixture = with_shoe_group_in_mode(gateway_without_buyer_auth(), settings).await;
    for buyer in 0..100 {
        join_queue(&fixture, &format!("b-{buyer}")).await;
    }
    let poll_delay_range = async |buyer: &str| {
        let mut delays = Vec::new();
        for _ in 0..50 {
            delays.push(
                get_queue_entry(&fixture, buyer).await["poll_after_seconds"].as_u64().expect("a number"),
            );
        }
        delays.sort_unstable();
        (delays[0], delays[49])
    };
    let is_spread_within = |(min, max), range: std::ops::RangeInclusive<u64>| {
        min < max && range.contains(&min) && range.contains(&max)
    };
    assert_eq!(poll_delay_range("b-0").await, (2, 2), "the front of a paused queue");
    patch_queue(&fixture, &json!({ "paused": false })).await.assert_status(200);
    assert_eq!(poll_delay_range("b-1").await, (1, 1));
    assert_eq!(get_queue_entry(&fixture, "b-20").await["estimated_wait_seconds"], 80);
    assert!(is_spread_within(poll_delay_range("b-20").await, 15..=20));
    assert!(is_spread_within(poll_delay_range("b-99").await, 45..=60));
    patch_queue(&fixture, &json!({ "admission_seconds": 36 })).await.assert_status(200);
    assert!(is_spread_within(poll_delay_range("b-99").await, 9..=12));
}

#[tokio::test]
async fn buyer_cannot_access_another_buyers_queue_entry() {
    let fixture = with_shoe_group_in_mode(jwt::jwt_auth_gateway(), one_slot_queue_settings()).await;
    let (ann, bob) = (jwt::buyer_token("ann"), jwt::buyer_token("bob"));
    fixture.post(QUEUE_PATH).bearer_token(&ann).await.assert_status(200);
    for request in [fixture.get(QUEUE_PATH), fixture.delete(QUEUE_PATH)] {
        request.bearer_token(&bob).await.assert_problem(404, "not_found");
    }
    for request in [fixture.post(QUEUE_PATH), fixture.get(QUEUE_PATH), fixture.delete(QUEUE_PATH)] {
        request.bearer_token(&bob).buyer("ann").await.assert_problem(403, "forbidden");
    }
    fixture.get(QUEUE_PATH).bearer_token(SERVICE_TOKEN).buyer("ann").await.assert_status(200);
}

#[tokio::test]
async fn access_routes_require_a_buyer_identity() {
    let fixture = with_shoe_group_in_mode(service_auth_gateway(), one_slot_queue_settings()).await;
    let (waitlist_path, draw_path) = ("/v1/products/shoe.42/waitlist", "/v1/groups/shoe/draw/entries");
    let requests = || {
        let joins = [
            fixture.post(QUEUE_PATH),
            fixture.post(waitlist_path),
            fixture.post(draw_path).json(&json!({ "product_id": "shoe.42" })),
        ];
        [QUEUE_PATH, waitlist_path, draw_path]
            .into_iter()
            .flat_map(|path| [fixture.get(path), fixture.delete(path)])
            .chain(joins)
    };
    for ((anonymous, viewer), service) in requests().zip(requests()).zip(requests()) {
        anonymous.buyer("ann").await.assert_problem(401, "unauthenticated");
        viewer.buyer("ann").bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
        service.bearer_token(SERVICE_TOKEN).await.assert_invalid_request(&["Buyer-Id"]);
    }
}
