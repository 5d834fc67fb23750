//! Limits on waiting buyers: polling as instructed is never refused, and abuse is bounded.

use std::time::Duration;

use gateway::{BuyerAuth, ChallengeConfig, Config, Limits};
use serde_json::json;

use crate::access::{QUEUE, one_slot, set_mode, with_mode};
use crate::backend::{Fault, Gate, Replica};
use crate::client::TestRequest;
use crate::fixture::{ADMIN, Fixture, SERVICE, config};
use crate::jwt;
use crate::raw_http::{HEALTHZ, TestServer};

const ADDRESS: &str = "203.0.113.7";

/// Returns a shop with a queue. Its limits allow two requests per address and per buyer, and challenge a
/// third.
async fn strict_shop(buyer_auth: BuyerAuth) -> Fixture {
    let rate = "1/h burst 2".parse().ok();
    let limits =
        Limits { per_ip: rate, per_buyer: rate, global: "1/h burst 10".parse().ok(), ..Limits::default() };
    let challenges = ChallengeConfig { suspicious_rate: rate, ..ChallengeConfig::default() };
    with_mode(Fixture::new(Config { limits, challenges, ..config(buyer_auth) }), one_slot()).await
}

/// Joins with the admin token, which is exempt from the per-address and global limits.
async fn join(shop: &Fixture, buyer: &str) {
    shop.post(QUEUE).token(ADMIN).buyer(buyer).await.assert_status(200);
}

fn poll(shop: &Fixture, buyer: &str) -> TestRequest {
    shop.get(QUEUE).buyer(buyer).client_ip(ADDRESS)
}

/// Sends requests until one is rate limited, and returns the name of the limit.
async fn first_exceeded_limit(status: u16, request: impl Fn(usize) -> TestRequest) -> String {
    for number in 0..1_000 {
        let response = request(number).await;
        if response.status == 429 {
            assert!(response.header("retry-after").is_some());
            return response.string_field("policy");
        }
        assert_eq!(response.status, status, "{}", response.text());
    }
    panic!("no request was rate limited");
}

#[tokio::test]
async fn crowd_behind_one_address_polls_without_using_any_limit() {
    let shop = strict_shop(BuyerAuth::Open).await;
    for buyer in (0..1_000).map(|number| format!("b-{number}")) {
        join(&shop, &buyer).await;
        poll(&shop, &buyer).await.assert_status(200);
        poll(&shop, &buyer).token(SERVICE).await.assert_status(200);
    }
    assert_eq!(shop.backend.local_and_leader_queries(), (2_000, 0));
    for _ in 0..20 {
        let status = shop.get("/v1/groups/shoe/queue/status").client_ip(ADDRESS).await;
        assert_eq!((status.status, status.header("ratelimit")), (200, None));
    }
    shop.attempt("shoe.42", "b-0", "k", 1).client_ip(ADDRESS).await.assert_status(201);
}

#[tokio::test]
async fn waitlist_and_draw_polls_are_exempt_too() {
    let shop = strict_shop(BuyerAuth::Open).await;
    set_mode(&shop, &json!({ "mode": "draw", "closes_at": "2099-01-01T00:00:00Z" })).await.assert_status(200);
    shop.create_product("hat", json!({ "stock": 0, "waitlist": true })).await;
    let (entries, waitlist) = ("/v1/groups/shoe/draw/entries", "/v1/products/hat/waitlist");
    for request in [shop.post(entries).json(&json!({ "product_id": "shoe.42" })), shop.post(waitlist)] {
        request.buyer("ann").client_ip(ADDRESS).await.assert_status(200);
    }
    for path in [entries, waitlist, "/v1/groups/shoe/draw"].repeat(15) {
        shop.get(path).buyer("ann").client_ip(ADDRESS).await.assert_status(200);
    }
}

#[tokio::test]
async fn leader_answers_while_the_replica_cannot() {
    let shop = strict_shop(BuyerAuth::Open).await;
    join(&shop, "ann").await;
    for replica in [Replica::Behind, Replica::Unavailable].repeat(5) {
        shop.backend.set_replica(replica);
        poll(&shop, "ann").await.assert_status(200);
    }
    assert_eq!(shop.backend.local_and_leader_queries(), (10, 10));
}

#[tokio::test]
async fn buyer_who_polls_too_often_is_limited_alone() {
    let shop = strict_shop(BuyerAuth::Open).await;
    join(&shop, "ann").await;
    join(&shop, "bob").await;
    assert_eq!(first_exceeded_limit(200, |_| poll(&shop, "ann").token(SERVICE)).await, "poll");
    poll(&shop, "bob").await.assert_status(200);
    shop.attempt("shoe.42", "ann", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn buyers_poll_limit_is_shared_across_queues() {
    let shop = strict_shop(BuyerAuth::Open).await;
    let poll_list = |number| shop.get(&format!("/v1/groups/g{number}/queue")).token(SERVICE).buyer("ann");
    assert_eq!(first_exceeded_limit(404, poll_list).await, "poll");
}

#[tokio::test]
async fn concurrent_polls_to_the_leader_are_capped() {
    let shop = with_mode(Fixture::new(config(BuyerAuth::Open)), one_slot()).await;
    join(&shop, "ann").await;
    shop.backend.set_replica(Replica::Unavailable);
    let gate = Gate::new();
    let mut waiting = Vec::new();
    for _ in 0..128 {
        shop.backend.inject(Fault::Blocked(gate.clone()));
        waiting.push(tokio::spawn(poll(&shop, "ann").send()));
        gate.wait_for_arrival().await;
    }
    let refused = poll(&shop, "ann").await;
    refused.assert_problem(503, "unavailable");
    assert!(refused.header("retry-after").is_some());
    waiting.iter().for_each(|_| gate.release_one());
    for poll in waiting {
        poll.await.expect("the task does not panic").assert_status(200);
    }
    poll(&shop, "ann").await.assert_status(200);
}

#[tokio::test]
async fn polls_for_unknown_places_stop_reaching_the_leader() {
    let shop = strict_shop(BuyerAuth::Open).await;
    join(&shop, "ann").await;
    assert_eq!(first_exceeded_limit(404, |number| poll(&shop, &format!("b-{number}"))).await, "poll_miss");
    shop.assert_metric("flashsale_http_limited_total{limit=\"poll_miss\"} 1").await;
    poll(&shop, "ann").await.assert_status(200);
    set_mode(&shop, &json!({ "mode": "open" })).await.assert_status(200);
    assert_eq!(poll(&shop, "ann").await.assert_problem(409, "conflict")["mode"], "open");
    assert_eq!(shop.backend.local_and_leader_queries().1, 3);
}

#[tokio::test]
async fn invalid_tokens_stop_signature_checks_for_their_address() {
    let shop = strict_shop(jwt::shop().gateway.buyer_auth().clone()).await;
    join(&shop, "ann").await;
    join(&shop, "bob").await;
    let poll_with = |token: &str| shop.get(QUEUE).token(token).client_ip(ADDRESS);
    poll_with(&jwt::token("ann")).await.assert_status(200);
    assert_eq!(first_exceeded_limit(401, |_| poll_with("forged")).await, "poll_miss");
    poll_with(&jwt::token("ann")).await.assert_status(200);
    poll_with(&jwt::token("bob")).await.assert_problem(429, "rate_limited");
    poll_with(&jwt::token("bob")).client_ip("203.0.113.8").await.assert_status(200);
}

#[tokio::test]
async fn expired_tokens_and_a_few_forged_ones_do_not_block_an_address() {
    let shop = strict_shop(jwt::shop().gateway.buyer_auth().clone()).await;
    join(&shop, "ann").await;
    let poll_with = |token: &str| shop.get(QUEUE).token(token).client_ip(ADDRESS);
    let expired = (0..200).map(|number| jwt::sign(&json!({ "sub": format!("b-{number}"), "exp": 1 })));
    for token in expired.chain((0..50).map(|number| format!("forged-{number}"))) {
        poll_with(&token).await.assert_problem(401, "unauthenticated");
    }
    poll_with(&jwt::token("ann")).await.assert_status(200);
}

#[tokio::test]
async fn joins_are_rate_limited_like_attempts() {
    let shop = strict_shop(BuyerAuth::Open).await;
    assert_eq!(first_exceeded_limit(200, |_| shop.post(QUEUE).buyer("ann")).await, "buyer");
    let from_address = |number| shop.post(QUEUE).buyer(&format!("b-{number}")).client_ip(ADDRESS);
    assert_eq!(first_exceeded_limit(200, from_address).await, "ip");
}

#[tokio::test]
async fn joins_are_shed_while_polls_are_served() {
    let shop = with_mode(Fixture::new(config(BuyerAuth::Open)), one_slot()).await;
    let admission = shop.post("/v1/groups/shoe/queue/admissions").token(ADMIN);
    admission.json(&json!({ "buyer_ids": ["ann"] })).await.assert_status(200);
    shop.backend.set_queue_delay(Duration::from_secs(10));
    let gate = Gate::new();
    let mut joins = Vec::new();
    for buyer in 0..64 {
        shop.backend.inject(Fault::Blocked(gate.clone()));
        joins.push(tokio::spawn(shop.post(QUEUE).buyer(&format!("b-{buyer}")).send()));
        gate.wait_for_arrival().await;
    }
    shop.post(QUEUE).buyer("bob").await.assert_problem(503, "overloaded");
    poll(&shop, "bob").await.assert_problem(503, "overloaded");
    poll(&shop, "ann").await.assert_status(200);
    joins.iter().for_each(|_| gate.release_one());
    for join in joins {
        join.await.expect("the task does not panic").assert_status(200);
    }
}

#[tokio::test]
async fn poll_closes_its_connection_at_the_per_ip_limit() {
    let limits = Limits { connections_per_ip: 3, ..Limits::default() };
    let shop = with_mode(Fixture::new(Config { limits, ..config(BuyerAuth::Open) }), one_slot()).await;
    join(&shop, "ann").await;
    let server = TestServer::start(&shop).await;
    let poll = format!("GET {QUEUE} HTTP/1.1\r\nHost: shop\r\nBuyer-Id: ann\r\n\r\n");
    let mut kept = [server.connect().await, server.connect().await];
    for index in [0, 1, 0, 1] {
        assert_eq!(kept[index].request(&poll).await, 200);
    }
    let mut last = server.connect().await;
    assert_eq!(last.request(HEALTHZ).await, 200);
    assert_eq!(last.request(&poll).await, 200);
    assert!(last.is_closed().await);
    server.stop().await;
}
