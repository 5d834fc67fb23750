//! Tests an opening and restocks under a flood of attempts, most of which followers refuse.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, wait_until, wait_until_some};
use futures_util::future::{join, join_all};
use http::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);
const GATEWAY: u64 = 4;
const BATCH_SIZE: u64 = 40;
const RESTOCK_UNITS: u64 = 10;
/// One batch wins all units of a restock, so with fewer, chance alone can move a node's share by a fifth.
const RESTOCK_COUNT: u64 = 120;

async fn attempt_batch(cluster: &Cluster, node: u64, buyers: std::ops::Range<u64>) -> Vec<Value> {
    let attempt = |buyer: u64| json!({ "product_id": "shoe", "buyer_id": buyer, "idempotency_key": "k", "quantity": 1 });
    let body = json!({ "attempts": buyers.map(attempt).collect::<Value>() });
    let request = ApiRequest::post("/v1/reservations/batch").with_service_token().body(body);
    cluster.api.call(node, &request).await.body["results"].as_array().expect("results").clone()
}

async fn follower_refusals(cluster: &Cluster) -> u64 {
    let counts = NODE_IDS.map(|node| cluster.api.metric_sum(node, "flashsale_follower_refusals_total", ""));
    join_all(counts).await.into_iter().flatten().sum()
}

async fn start_cluster(gateway_count: u64) -> Cluster {
    Cluster::start(ClusterSettings { gateway_count, ..ClusterSettings::light_load() }).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opening_and_restocks_cause_no_wave_of_errors_and_reach_the_clients_of_followers() {
    let cluster = start_cluster(0).await;
    let product = Product::new("shoe", RESTOCK_UNITS);
    cluster.api.put_product_with_fields(&product, json!({ "opens_at": "2100-01-01T00:00:00Z" })).await;
    let (is_done, next_buyer, granted) = (Cell::new(false), Cell::new(0), RefCell::new(BTreeMap::new()));
    let (leader, fenced_batches, leader_attempts) =
        (cluster.leader_of("shoe").await, Cell::new(0), Cell::new(0));
    let flood = async |node| {
        while !is_done.get() {
            let first = next_buyer.replace(next_buyer.get() + BATCH_SIZE);
            let results = attempt_batch(&cluster, node, first..first + BATCH_SIZE).await;
            let grant_count = results.iter().filter(|result| result["status"] == 201).count() as u64;
            *granted.borrow_mut().entry(node).or_insert(0) += grant_count;
            leader_attempts.set(leader_attempts.get() + if node == leader { BATCH_SIZE } else { 0 });
            let is_fenced = results.iter().any(|result| result["code"] == "unavailable");
            fenced_batches.set(fenced_batches.get() + u64::from(is_fenced));
        }
    };
    let operate = async {
        for round in 0..=RESTOCK_COUNT {
            let before = follower_refusals(&cluster).await;
            wait_until("followers refuse", TIMEOUT, async || follower_refusals(&cluster).await > before)
                .await;
            let request = if round == 0 {
                ApiRequest::new(Method::PATCH, "/v1/products/shoe").body(json!({ "opens_at": null }))
            } else {
                let body = json!({ "delta": RESTOCK_UNITS, "reason": "delivery" });
                ApiRequest::post("/v1/products/shoe/stock-adjustments").body(body)
            };
            let request = request.with_admin_token().idempotency_key(format!("round-{round}"));
            assert!(cluster.api.call(1, &request).await.is_success());
            let held = (round + 1) * RESTOCK_UNITS;
            let is_sold_out =
                async || cluster.api.fetch_stock(1, "shoe").await.is_some_and(|it| it["held"] == held);
            wait_until("the units are taken", TIMEOUT, is_sold_out).await;
        }
        is_done.set(true);
    };
    join(join_all(NODE_IDS.into_iter().chain(NODE_IDS).map(flood)), operate).await;

    // An election on a busy machine fails the six batches in flight. A wave would fail some at every restock.
    assert!(fenced_batches.get() < RESTOCK_COUNT / 2, "{fenced_batches:?}");
    // The leader's clients get faster responses and so send more attempts. The margin is for a busy machine.
    let attempt_percent = 100 * leader_attempts.get() / next_buyer.get();
    let unit_percent = 100 * granted.take()[&leader] / ((RESTOCK_COUNT + 1) * RESTOCK_UNITS);
    eprintln!(
        "the leader's clients made {attempt_percent}% of the attempts and won {unit_percent}% of the units"
    );
    assert!(unit_percent < attempt_percent + 40);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_gateway_lets_followers_refuse_and_still_replays_a_winner() {
    let cluster = start_cluster(1).await;
    cluster.api.put_product(&Product::new("shoe", 1)).await;
    let winner = wait_until_some("the first buyer wins", TIMEOUT, async || {
        Some(attempt_batch(&cluster, GATEWAY, 0..1).await[0]["reservation"]["id"].take())
            .filter(Value::is_string)
    })
    .await;
    wait_until("followers refuse", TIMEOUT, async || {
        for results in join_all([0; 4].map(|_| attempt_batch(&cluster, GATEWAY, 0..1_000))).await {
            let is_busy = |result: &Value| result["status"].as_u64() >= Some(500);
            assert!(results[0]["reservation"]["id"] == winner || is_busy(&results[0]), "{}", results[0]);
            assert!(results[1..].iter().all(|result| result["code"] == "sold_out" || is_busy(result)));
        }
        follower_refusals(&cluster).await > 0
    })
    .await;
}
