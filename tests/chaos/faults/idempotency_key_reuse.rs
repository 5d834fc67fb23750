//! Tests reuse of an idempotency key: on several nodes at once, across a failover, and with a different body.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster::invariants::{audit_mismatches, wait_until_caught_up};
use cluster::{
    ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, assert_no_violations,
    wait_until,
};

const STOCK: u64 = 200;
const BUYER_COUNT: usize = 60;

#[tokio::test]
async fn same_key_returns_same_result_across_nodes_and_failover() {
    let (mut cluster, requests) = start_sale().await;

    cluster.timeline.record("send each key to all nodes at once");
    let mut reservation_ids = Vec::new();
    for request in &requests {
        reservation_ids.push(assert_single_grant(send_to_all_nodes(&cluster, request).await));
    }

    let leader = cluster.leader_of("shoe").await;
    let completed_count = Arc::new(AtomicUsize::new(0));
    let sends =
        requests.iter().map(|request| resend_across_kill(&cluster, request, Arc::clone(&completed_count)));
    cluster.timeline.record("resend each key while the leader is killed");
    let resends = tokio::spawn(futures_util::future::join_all(sends));
    wait_until("a third of the resends have completed", Duration::from_secs(10), || {
        ready(completed_count.load(Relaxed) >= 3 * BUYER_COUNT)
    })
    .await;
    cluster.kill(&[leader]);
    assert!(completed_count.load(Relaxed) < 9 * BUYER_COUNT, "the kill came too late");
    for (reservation_id, replay) in reservation_ids.iter().zip(resends.await.expect("sending does not panic"))
    {
        assert_eq!(
            (replay.status, replay.str_field("id"), replay.is_idempotent_replay),
            (201, reservation_id.as_str(), true)
        );
    }
    cluster.start_and_wait(&[leader]).await;

    for (request, node) in requests.iter().zip(NODE_IDS.into_iter().cycle()) {
        let response = cluster.api.call(node, &request.to_api_request_with_quantity(2)).await;
        assert_eq!(
            (response.status, response.str_field("code")),
            (422, "idempotency_key_reused"),
            "{response:?}"
        );
    }
    assert_one_hold_per_key(&cluster).await;
    let audit = cluster.api.fetch_audit(1).await.expect("node responds");
    assert_no_violations(&audit_mismatches::violations(1, &audit));
}

#[tokio::test]
async fn key_first_sent_during_failover_takes_effect_once() {
    let (mut cluster, requests) = start_sale().await;
    let leader = cluster.leader_of("shoe").await;
    let sends = requests.into_iter().map(|reservation_request| {
        let api = cluster.api.clone();
        async move {
            let request = reservation_request.to_api_request();
            let sends_to_nodes = NODE_IDS.map(|node| api.send_with_retry(node, &request));
            futures_util::future::join_all(sends_to_nodes).await
        }
    });
    let sends = tokio::spawn(futures_util::future::join_all(sends));
    wait_until("something is held", Duration::from_secs(10), || async {
        let stock = cluster.api.fetch_stock(leader, "shoe").await;
        stock.is_some_and(|stock| stock["held"].as_u64() > Some(0))
    })
    .await;
    cluster.kill(&[leader]);
    let mut ambiguous_count = 0;
    for results in sends.await.expect("sending does not panic") {
        ambiguous_count += results.iter().filter(|result| result.had_unknown_outcome).count();
        let responses: Vec<ApiResponse> =
            results.into_iter().map(|result| result.response.expect("definite response")).collect();
        let ids: BTreeSet<&str> = responses.iter().map(|response| response.str_field("id")).collect();
        assert!(responses.iter().all(ApiResponse::is_success) && ids.len() == 1, "{responses:#?}");
    }
    cluster.timeline.record(format!("{ambiguous_count} requests had an ambiguous send"));
    cluster.start_and_wait(&[leader]).await;
    assert_one_hold_per_key(&cluster).await;
}

/// Starts a cluster with one product, and returns it with a reservation request for each buyer.
async fn start_sale() -> (Cluster, Vec<ReservationRequest>) {
    let cluster = Cluster::start(ClusterSettings::default()).await;
    cluster.api.put_product(&Product { max_per_buyer: 5, ..Product::new("shoe", STOCK) }).await;
    let request_for_buyer =
        |number| ReservationRequest::new("shoe", format!("buyer-{number}"), format!("key-{number}"));
    (cluster, (0..BUYER_COUNT).map(request_for_buyer).collect())
}

async fn assert_one_hold_per_key(cluster: &Cluster) {
    wait_until_caught_up(cluster).await;
    for node in NODE_IDS {
        let stock = cluster.api.fetch_stock(node, "shoe").await.expect("node responds");
        assert_eq!(stock["held"], BUYER_COUNT as u64, "each key took effect once: {stock}");
    }
}

async fn send_to_all_nodes(cluster: &Cluster, reservation_request: &ReservationRequest) -> Vec<ApiResponse> {
    let request = reservation_request.to_api_request();
    futures_util::future::join_all(NODE_IDS.map(|node| cluster.api.call(node, &request))).await
}

/// Asserts that all responses grant the same reservation and all but one are replays. Returns the
/// reservation's id.
fn assert_single_grant(responses: Vec<ApiResponse>) -> String {
    let id = responses[0].str_field("id").to_owned();
    assert!(
        responses.iter().all(|response| response.status == 201 && response.str_field("id") == id),
        "{responses:#?}"
    );
    let non_replay_count = responses.iter().filter(|response| !response.is_idempotent_replay).count();
    assert_eq!(non_replay_count, 1, "all but one response must be replays: {responses:#?}");
    id
}

fn resend_across_kill(
    cluster: &Cluster,
    reservation_request: &ReservationRequest,
    completed_count: Arc<AtomicUsize>,
) -> impl Future<Output = ApiResponse> + use<> {
    let (api, request) = (cluster.api.clone(), reservation_request.to_api_request());
    async move {
        // Send enough times to cover the periods before, during and after the kill.
        let mut last_response = None;
        for node in NODE_IDS.into_iter().cycle().take(9) {
            last_response = api.send_with_retry(node, &request).await.response;
            completed_count.fetch_add(1, Relaxed);
        }
        last_response.expect("definite response")
    }
}
