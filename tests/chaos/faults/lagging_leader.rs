//! Tests a leader that stays in office although it has stopped applying its log.

use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, LinkState, Product, ReservationRequest, let_time_pass, wait_until,
};
use reqwest::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Several heartbeats, each of which tells the followers how far they may apply.
const OBSERVATION_TIME: Duration = Duration::from_secs(1);

/// Returns a batch of 50 attempts with 600 KB of metadata.
pub(super) fn bulky_batch(number: u64) -> ApiRequest {
    let attempts = (0..50).map(|index| {
        let buyer = format!("filler-{number}-{index}");
        let metadata: Value = (0..24).map(|key| (key.to_string(), format!("{buyer:x<500}"))).collect();
        json!({ "product_id": "hat", "buyer_id": buyer, "idempotency_key": "key", "quantity": 1, "metadata": metadata })
    });
    let body = json!({ "attempts": attempts.collect::<Value>() });
    ApiRequest::post("/v1/reservations/batch").with_service_token().body(body)
}

/// Sells through node 1 until its journal's queue is full, after which it applies nothing.
async fn sell_until_the_leader_stalls(cluster: &Cluster) {
    for number in 0..200 {
        let response = cluster.api.client.send(1, &bulky_batch(number)).await;
        let results = response.as_ref().ok().and_then(|response| response.body["results"].as_array());
        if !results.is_some_and(|results| results.iter().all(|result| result["status"] == 201)) {
            assert!(number >= 20, "batch {number} failed before the queue was full: {response:?}");
            return;
        }
    }
    panic!("the leader applied more events than its journal can queue");
}

#[tokio::test]
async fn buyer_who_is_told_of_the_admission_is_not_refused() {
    let settings = ClusterSettings { shard_count: 1, segment_bytes: 64 << 20, ..ClusterSettings::default() };
    let mut cluster = Cluster::prepare(settings);
    cluster.install_proxies();
    cluster.set_sync_delay(1, Duration::ZERO);
    cluster.start_all().await;
    cluster.leader_among(0, &[1]).await;

    cluster.api.put_product(&Product::new("hat", 1_000_000)).await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    let access = ApiRequest::new(Method::PUT, "/v1/groups/shoe/access").with_admin_token();
    let queue = access.body(json!({ "mode": "queue", "max_active": 5, "paused": true }));
    assert!(cluster.api.call(1, &queue).await.is_success());
    assert!(cluster.api.call(1, &ApiRequest::post("/v1/groups/shoe/queue").buyer("ann")).await.is_success());

    // Neither follower reaches the other, so the leader has nobody to hand over to.
    cluster.set_links_between(2, 3, LinkState::Disconnected);
    wait_until("the followers have lost each other", TIMEOUT, async || {
        cluster.api.shard(2, 0).await.is_some_and(|shard| shard.replica(3).is_none())
    })
    .await;
    cluster.set_sync_delay(1, Duration::MAX);
    sell_until_the_leader_stalls(&cluster).await;

    let admit = ApiRequest::post("/v1/groups/shoe/queue/admissions").with_admin_token();
    let impatient = cluster.api.client.with_timeout(OBSERVATION_TIME);
    let unanswered = impatient.send(1, &admit.body(json!({ "buyer_ids": ["ann"] }))).await;
    assert!(unanswered.is_err(), "the leader has not applied the admission: {unanswered:?}");
    let_time_pass(OBSERVATION_TIME).await;

    let poll = ApiRequest::get("/v1/groups/shoe/queue").buyer("ann");
    let attempt = |key| ReservationRequest::new("shoe", "ann", key).to_api_request();
    let place = cluster.api.call(2, &poll).await;
    let refusal = cluster.api.call(2, &attempt("early")).await;
    assert_eq!((place.str_field("status"), refusal.str_field("code")), ("waiting", "not_admitted"));

    cluster.set_sync_delay(1, Duration::ZERO);
    wait_until("the buyer is admitted", TIMEOUT, async || {
        cluster.api.call(2, &poll).await.str_field("status") == "admitted"
    })
    .await;
    assert_eq!(cluster.api.call(2, &attempt("admitted")).await.status, 201);
}
