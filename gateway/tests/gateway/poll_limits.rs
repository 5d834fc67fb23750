//! Tests the limits on buyers who poll their status in a queue, waitlist or draw. Polling at the interval
//! that the server asks for is never refused, and abusive polling is limited.

use std::time::Duration;

use gateway::{BotChallengeConfig, BuyerAuth, Config, LimiterConfig};
use serde_json::json;

use crate::access_mode::{QUEUE_PATH, one_slot_queue_settings, set_access_mode, with_shoe_group_in_mode};
use crate::client::TestRequest;
use crate::fake_backend::{Fault, ReplicaState, RequestGate};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, test_config};
use crate::jwt;
use crate::raw_http::{HEALTHZ_REQUEST, TestServer};

const CLIENT_IP: &str = "203.0.113.7";
/// Creating the product reads it from the leader first.
const SETUP_QUERY_COUNT: usize = 1;

/// Returns a gateway whose product group `shoe` has a queue. Each address and each buyer may send two
/// requests; a third exceeds both the rate limit and the threshold for an anti-bot challenge.
async fn rate_limited_gateway(buyer_auth: BuyerAuth) -> GatewayFixture {
    let rate = "1/h burst 2".parse().ok();
    let limiter_config = LimiterConfig {
        per_ip: rate,
        per_buyer: rate,
        global: "1/h burst 10".parse().ok(),
        ..LimiterConfig::default()
    };
    let challenges = BotChallengeConfig { suspicious_rate: rate, ..BotChallengeConfig::default() };
    with_shoe_group_in_mode(
        GatewayFixture::new(Config { limiter_config, challenges, ..test_config(buyer_auth) }),
        one_slot_queue_settings(),
    )
    .await
}

/// Joins with the admin token, which is exempt from the per-address and global limits.
async fn join_queue(fixture: &GatewayFixture, buyer: &str) {
    fixture.post(QUEUE_PATH).bearer_token(ADMIN_TOKEN).buyer(buyer).await.assert_status(200);
}

fn poll_queue(fixture: &GatewayFixture, buyer: &str) -> TestRequest {
    fixture.get(QUEUE_PATH).buyer(buyer).client_ip(CLIENT_IP)
}

/// Sends requests until one is rate limited, and returns the name of the limit. Every earlier response must
/// have `status`.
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
async fn many_buyers_behind_one_ip_poll_without_using_any_rate_limit() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    for buyer in (0..1_000).map(|number| format!("b-{number}")) {
        join_queue(&fixture, &buyer).await;
        poll_queue(&fixture, &buyer).await.assert_status(200);
        poll_queue(&fixture, &buyer).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    }
    assert_eq!(fixture.backend.local_and_leader_query_counts(), (2_000, SETUP_QUERY_COUNT));
    for _ in 0..20 {
        let status = fixture.get("/v1/groups/shoe/queue/status").client_ip(CLIENT_IP).await;
        assert_eq!((status.status, status.header("ratelimit")), (200, None));
    }
    fixture.reservation_request("shoe.42", "b-0", "k", 1).client_ip(CLIENT_IP).await.assert_status(201);
}

#[tokio::test]
async fn waitlist_and_draw_polls_are_exempt_from_rate_limits() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    set_access_mode(&fixture, &json!({ "mode": "draw", "closes_at": "2099-01-01T00:00:00Z" }))
        .await
        .assert_status(200);
    fixture.create_product("hat", json!({ "stock": 0, "waitlist": true })).await;
    let (draw_entries_path, waitlist_path) = ("/v1/groups/shoe/draw/entries", "/v1/products/hat/waitlist");
    for request in [
        fixture.post(draw_entries_path).json(&json!({ "product_id": "shoe.42" })),
        fixture.post(waitlist_path),
    ] {
        request.buyer("ann").client_ip(CLIENT_IP).await.assert_status(200);
    }
    for path in [draw_entries_path, waitlist_path, "/v1/groups/shoe/draw"].repeat(15) {
        fixture.get(path).buyer("ann").client_ip(CLIENT_IP).await.assert_status(200);
    }
}

#[tokio::test]
async fn polls_fall_back_to_the_leader_if_the_replica_is_behind_or_unavailable() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    join_queue(&fixture, "ann").await;
    for replica in [ReplicaState::Behind, ReplicaState::Unavailable].repeat(5) {
        fixture.backend.set_replica_state(replica);
        poll_queue(&fixture, "ann").await.assert_status(200);
    }
    assert_eq!(fixture.backend.local_and_leader_query_counts(), (10, SETUP_QUERY_COUNT + 10));
}

#[tokio::test]
async fn poll_limit_affects_only_the_buyer_who_exceeds_it() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    join_queue(&fixture, "ann").await;
    join_queue(&fixture, "bob").await;
    assert_eq!(
        first_exceeded_limit(200, |_| poll_queue(&fixture, "ann").bearer_token(SERVICE_TOKEN)).await,
        "poll"
    );
    poll_queue(&fixture, "bob").await.assert_status(200);
    fixture.reservation_request("shoe.42", "ann", "k", 1).await.assert_status(201);
}

#[tokio::test]
async fn per_buyer_poll_limit_is_shared_across_queues() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    let poll_numbered_queue =
        |number| fixture.get(&format!("/v1/groups/g{number}/queue")).bearer_token(SERVICE_TOKEN).buyer("ann");
    assert_eq!(first_exceeded_limit(404, poll_numbered_queue).await, "poll");
}

#[tokio::test]
async fn concurrent_polls_to_the_leader_are_capped() {
    let fixture =
        with_shoe_group_in_mode(GatewayFixture::new(test_config(BuyerAuth::Open)), one_slot_queue_settings())
            .await;
    join_queue(&fixture, "ann").await;
    fixture.backend.set_replica_state(ReplicaState::Unavailable);
    let gate = RequestGate::new();
    let mut blocked_polls = Vec::new();
    for _ in 0..128 {
        fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
        blocked_polls.push(tokio::spawn(poll_queue(&fixture, "ann").send()));
        gate.wait_for_arrival().await;
    }
    let refused = poll_queue(&fixture, "ann").await;
    refused.assert_problem(503, "unavailable");
    assert!(refused.header("retry-after").is_some());
    blocked_polls.iter().for_each(|_| gate.release_one());
    for poll in blocked_polls {
        poll.await.expect("the task does not panic").assert_status(200);
    }
    poll_queue(&fixture, "ann").await.assert_status(200);
}

#[tokio::test]
async fn polls_by_buyers_who_have_not_joined_stop_reaching_the_leader() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    join_queue(&fixture, "ann").await;
    assert_eq!(
        first_exceeded_limit(404, |number| poll_queue(&fixture, &format!("b-{number}"))).await,
        "poll_miss"
    );
    fixture.assert_metric("flashsale_http_limited_total{limit=\"poll_miss\"} 1").await;
    poll_queue(&fixture, "ann").await.assert_status(200);
    set_access_mode(&fixture, &json!({ "mode": "open" })).await.assert_status(200);
    assert_eq!(poll_queue(&fixture, "ann").await.assert_problem(409, "conflict")["mode"], "open");
    assert_eq!(fixture.backend.local_and_leader_query_counts().1, SETUP_QUERY_COUNT + 3);
}

#[tokio::test]
async fn address_that_sends_many_forged_tokens_can_use_only_already_verified_tokens() {
    let fixture = rate_limited_gateway(jwt::jwt_auth_gateway().gateway.buyer_auth().clone()).await;
    join_queue(&fixture, "ann").await;
    join_queue(&fixture, "bob").await;
    let poll_with = |token: &str| fixture.get(QUEUE_PATH).bearer_token(token).client_ip(CLIENT_IP);
    poll_with(&jwt::buyer_token("ann")).await.assert_status(200);
    assert_eq!(first_exceeded_limit(401, |_| poll_with("forged")).await, "poll_miss");
    poll_with(&jwt::buyer_token("ann")).await.assert_status(200);
    poll_with(&jwt::buyer_token("bob")).await.assert_problem(429, "rate_limited");
    poll_with(&jwt::buyer_token("bob")).client_ip("203.0.113.8").await.assert_status(200);
}

#[tokio::test]
async fn expired_tokens_and_a_few_forged_ones_do_not_block_an_address() {
    let fixture = rate_limited_gateway(jwt::jwt_auth_gateway().gateway.buyer_auth().clone()).await;
    join_queue(&fixture, "ann").await;
    let poll_with = |token: &str| fixture.get(QUEUE_PATH).bearer_token(token).client_ip(CLIENT_IP);
    let expired = (0..200).map(|number| jwt::sign_claims(&json!({ "sub": format!("b-{number}"), "exp": 1 })));
    for token in expired.chain((0..50).map(|number| format!("forged-{number}"))) {
        poll_with(&token).await.assert_problem(401, "unauthenticated");
    }
    poll_with(&jwt::buyer_token("ann")).await.assert_status(200);
}

#[tokio::test]
async fn queue_joins_are_rate_limited_per_buyer_and_per_ip() {
    let fixture = rate_limited_gateway(BuyerAuth::Open).await;
    assert_eq!(first_exceeded_limit(200, |_| fixture.post(QUEUE_PATH).buyer("ann")).await, "buyer");
    let join_from_same_address =
        |number| fixture.post(QUEUE_PATH).buyer(&format!("b-{number}")).client_ip(CLIENT_IP);
    assert_eq!(first_exceeded_limit(200, join_from_same_address).await, "ip");
}

#[tokio::test]
async fn overload_sheds_queue_joins_but_serves_polls_of_joined_buyers() {
    let fixture =
        with_shoe_group_in_mode(GatewayFixture::new(test_config(BuyerAuth::Open)), one_slot_queue_settings())
            .await;
    let admission = fixture.post("/v1/groups/shoe/queue/admissions").bearer_token(ADMIN_TOKEN);
    admission.json(&json!({ "buyer_ids": ["ann"] })).await.assert_status(200);
    fixture.backend.set_queue_delay(Duration::from_secs(10));
    let gate = RequestGate::new();
    let mut joins = Vec::new();
    for buyer in 0..64 {
        fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
        joins.push(tokio::spawn(fixture.post(QUEUE_PATH).buyer(&format!("b-{buyer}")).send()));
        gate.wait_for_arrival().await;
    }
    fixture.post(QUEUE_PATH).buyer("bob").await.assert_problem(503, "overloaded");
    poll_queue(&fixture, "bob").await.assert_problem(503, "overloaded");
    poll_queue(&fixture, "ann").await.assert_status(200);
    joins.iter().for_each(|_| gate.release_one());
    for join in joins {
        join.await.expect("the task does not panic").assert_status(200);
    }
}

#[tokio::test]
async fn server_closes_connection_after_a_poll_at_the_per_ip_connection_limit() {
    let limiter_config = LimiterConfig { connections_per_ip: 3, ..LimiterConfig::default() };
    let fixture = with_shoe_group_in_mode(
        GatewayFixture::new(Config { limiter_config, ..test_config(BuyerAuth::Open) }),
        one_slot_queue_settings(),
    )
    .await;
    join_queue(&fixture, "ann").await;
    let server = TestServer::start(&fixture).await;
    let poll = format!("GET {QUEUE_PATH} HTTP/1.1\r\nHost: shop\r\nBuyer-Id: ann\r\n\r\n");
    let mut open_connections = [server.connect().await, server.connect().await];
    for index in [0, 1, 0, 1] {
        assert_eq!(open_connections[index].request(&poll).await, 200);
    }
    let mut last_allowed_connection = server.connect().await;
    assert_eq!(last_allowed_connection.request(HEALTHZ_REQUEST).await, 200);
    assert_eq!(last_allowed_connection.request(&poll).await, 200);
    assert!(last_allowed_connection.is_closed().await);
    server.stop().await;
}
