//! Tests a buyer queue's public status endpoint and stream, and how many shard queries they cause.

use std::time::Duration;

use futures_util::future::join_all;
use gateway::backend_api::SubmitError;
use serde_json::{Value, json};

use crate::fake_backend::{Fault, ReplicaState};
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth, service_auth_gateway,
};
use crate::raw_http::TestServer;
use crate::sse_client::SseClient;

const STATUS_PATH: &str = "/v1/groups/phone/queue/status";
const STREAM_PATH: &str = "/v1/groups/phone/queue/status/stream";

/// Starts a queue for one phone, in which `ann` is admitted and `bob` waits.
async fn queue_for_one_phone(fixture: GatewayFixture) -> GatewayFixture {
    fixture.create_product("phone", json!({ "stock": 1 })).await;
    let settings = json!({ "mode": "queue", "max_active": 1, "admit_per_minute": 1, "message": "One each" });
    fixture.put("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).json(&settings).await.assert_status(200);
    for buyer in ["ann", "bob"] {
        fixture
            .post("/v1/groups/phone/queue")
            .bearer_token(SERVICE_TOKEN)
            .buyer(buyer)
            .await
            .assert_status(200);
    }
    fixture.backend.advance_secs(60);
    fixture
}

/// Lets the gateway's cached queue status expire. The tokio clock must be paused.
async fn expire_cache() {
    tokio::time::advance(Duration::from_millis(300)).await;
}

/// Sends `count` concurrent GET requests. Returns their status codes, and the numbers of queries that they
/// caused on the local replica and on the leader.
async fn get_concurrently(
    fixture: &GatewayFixture,
    count: usize,
    path: impl Fn(usize) -> String,
) -> (Vec<u16>, (usize, usize)) {
    let before = fixture.backend.local_and_leader_query_counts();
    let responses = join_all((0..count).map(|index| fixture.get(&path(index)).send())).await;
    let after = fixture.backend.local_and_leader_query_counts();
    (responses.iter().map(|response| response.status).collect(), (after.0 - before.0, after.1 - before.1))
}

#[tokio::test]
async fn status_needs_no_credentials_and_is_cacheable() {
    let fixture = queue_for_one_phone(service_auth_gateway()).await;
    let response = fixture.get(STATUS_PATH).await;
    let mut status = response.assert_status(200);
    let wait = status["estimated_wait_seconds"].take();
    assert!(wait.as_u64() >= Some(120), "two admissions at one a minute: {wait}");
    let expected = json!({
        "group": "phone", "mode": "queue", "state": "admitting", "waiting": 1, "admitted_total": 1, "departed": 1,
        "estimated_wait_seconds": null, "stock_unlikely_to_last": true, "opens_at": null, "message": "One each",
    });
    assert_eq!(status, expected);
    assert_eq!(response.header("cache-control"), Some("public, max-age=1"));
    assert_eq!(
        fixture.get(STATUS_PATH).bearer_token(SERVICE_TOKEN).buyer("bob").await.text(),
        response.text()
    );
}

#[tokio::test(start_paused = true)]
async fn stock_is_unlikely_to_last_once_as_many_buyers_are_ahead_as_there_are_units() {
    let fixture = queue_for_one_phone(gateway_without_buyer_auth()).await;
    let forecasts = async || {
        expire_cache().await;
        let place = |buyer| fixture.post("/v1/groups/phone/queue").buyer(buyer);
        let mut forecasts = Vec::new();
        for request in [place("bob"), place("cyd"), fixture.get(STATUS_PATH)] {
            forecasts.push(request.await.assert_status(200)["stock_unlikely_to_last"].take());
        }
        forecasts
    };
    assert_eq!(forecasts().await, [false, true, true]);
    fixture.create_product("phone.blue", json!({ "stock": 5 })).await;
    assert_eq!(forecasts().await, [false, false, false]);
    fixture.admin_post("/v1/products/phone.blue/archive", "archive").await.assert_status(200);
    assert_eq!(forecasts().await, [false, true, true]);
}

#[tokio::test]
async fn status_of_a_product_group_without_a_queue_has_null_fields() {
    let status =
        gateway_without_buyer_auth().with_phone_product().await.get(STATUS_PATH).await.assert_status(200);
    assert_eq!(
        [&status["mode"], &status["state"], &status["waiting"]],
        [&json!("open"), &Value::Null, &Value::Null]
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_requests_share_one_read() {
    let fixture = queue_for_one_phone(gateway_without_buyer_auth()).await;
    let status_path = |_| STATUS_PATH.to_owned();
    assert_eq!(get_concurrently(&fixture, 100, status_path).await, (vec![200; 100], (1, 0)));
    assert_eq!(get_concurrently(&fixture, 100, status_path).await, (vec![200; 100], (0, 0)));
    fixture.post("/v1/groups/phone/queue").buyer("cyd").await.assert_status(200);
    expire_cache().await;
    assert_eq!(get_concurrently(&fixture, 100, status_path).await, (vec![200; 100], (1, 0)));
    assert_eq!(fixture.get(STATUS_PATH).await.assert_status(200)["waiting"], 2);

    for replica in [ReplicaState::Behind, ReplicaState::Unavailable] {
        fixture.backend.set_replica_state(replica);
        expire_cache().await;
        assert_eq!(get_concurrently(&fixture, 100, status_path).await, (vec![200; 100], (1, 1)));
    }
    fixture.backend.inject_fault(Fault::Error(SubmitError::Unavailable));
    tokio::time::advance(Duration::from_secs(2)).await;
    assert_eq!(
        get_concurrently(&fixture, 100, status_path).await,
        (vec![503; 100], (1, 1)),
        "a failed read is shared too"
    );
}

#[tokio::test(start_paused = true)]
async fn slow_or_abandoned_read_delays_no_other_request() {
    let fixture = queue_for_one_phone(gateway_without_buyer_auth()).await;
    let first = fixture.get(STATUS_PATH).await.assert_status(200);
    fixture.post("/v1/groups/phone/queue").buyer("cyd").await.assert_status(200);
    fixture.backend.set_replica_state(ReplicaState::Unavailable);
    fixture.backend.inject_fault(Fault::Hang);
    expire_cache().await;
    let mut slow = Box::pin(fixture.get(STATUS_PATH).send());
    assert!(tokio::time::timeout(Duration::from_millis(10), &mut slow).await.is_err());
    assert_eq!(fixture.get(STATUS_PATH).await.assert_status(200), first);
    drop(slow);
    assert_eq!(fixture.get(STATUS_PATH).await.assert_status(200)["waiting"], 2);
}

#[tokio::test(start_paused = true)]
async fn requests_do_not_queue_behind_a_stuck_read() {
    let fixture = queue_for_one_phone(gateway_without_buyer_auth()).await;
    fixture.backend.set_replica_state(ReplicaState::Unavailable);
    fixture.backend.inject_fault(Fault::Hang);
    let mut stuck = Box::pin(fixture.get(STATUS_PATH).send());
    assert!(tokio::time::timeout(Duration::from_millis(10), &mut stuck).await.is_err());
    for wait_ms in [500, 1] {
        let response =
            tokio::time::timeout(Duration::from_millis(wait_ms), fixture.get(STATUS_PATH).send()).await;
        response.expect("a prompt response").assert_problem(503, "unavailable");
    }
}

#[tokio::test]
async fn requests_for_unknown_product_groups_rarely_query_the_leader() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    for route in ["queue/status", "queue/status/stream", "draw", "draw/proof"] {
        let (statuses, (local_query_count, leader_query_count)) =
            get_concurrently(&fixture, 300, |index| format!("/v1/groups/g{index}/{route}")).await;
        assert_eq!((statuses, local_query_count), (vec![404; 300], 0));
        assert!(leader_query_count < 150, "{route}: {leader_query_count} queries");
    }
    let (statuses, (_, leader_query_count)) =
        get_concurrently(&fixture, 300, |_| "/v1/groups/phone/draw".to_owned()).await;
    assert!(statuses == [404; 300] && leader_query_count < 150, "{leader_query_count} queries");
    fixture.get(STATUS_PATH).await.assert_status(200);
}

#[tokio::test]
async fn stream_announces_a_sell_out_to_every_subscriber() {
    let fixture = queue_for_one_phone(service_auth_gateway()).await;
    let server = TestServer::start(&fixture).await;
    let mut streams = join_all([(); 3].map(|()| SseClient::open(server.address, STREAM_PATH, ""))).await;
    for stream in &mut streams {
        let first = stream.next().await.expect("the first event");
        assert_eq!(
            (first.event_type.as_str(), first.data),
            ("queue", fixture.get(STATUS_PATH).await.assert_status(200))
        );
    }
    fixture.assert_metric("flashsale_streams_open{stream=\"queue\"} 3").await;
    fixture.buy("phone", "ann").await;
    for stream in &mut streams {
        let events = stream.read_until(|status| status["state"] == "sold_out").await;
        assert!(events.windows(2).all(|pair| pair[0] != pair[1]), "an event is a change: {events:?}");
    }
    assert_eq!(server.stop().await.aborted_connections, 0);
    for stream in &mut streams {
        assert_eq!(stream.next().await, None, "a stopping node ends the stream");
    }
}
