//! Tests that `storage.prefault_bytes` avoids page faults while a node's state grows quickly.

use std::time::{Duration, Instant};

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product};
use serde_json::json;

/// The memory that nodes 1 and 2 prefault. The second amount ends just inside one of the allocator's chunks.
const PREFAULT_BYTES: [u64; 2] = [256 << 20, 228 << 20];
/// Number of holds to create. They must cause most of a baseline node's page faults, but use only a small
/// part of the prefaulted memory.
const HOLD_COUNT: u64 = 30_000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// The warm-up lasts long enough to test that the node keeps its prefaulted memory. By default, the allocator
/// would return that unused memory to the OS after one second.
const WARM_UP: Duration = Duration::from_secs(2);
const BATCH_SIZE: u64 = 500;

/// Sends a batch through each node, and returns the number of holds.
async fn place_holds(cluster: &Cluster) -> u64 {
    let mut count = 0;
    for node in NODE_IDS {
        let batch = uuid::Uuid::new_v4().as_u64_pair().1;
        let attempts = Vec::from_iter((0..BATCH_SIZE).map(|number| {
            json!({ "product_id": "shoe", "buyer_id": format!("{batch:x}-{number}"), "idempotency_key": "k", "quantity": 1 })
        }));
        let request = ApiRequest::post("/v1/reservations/batch").body(json!({ "attempts": attempts }));
        let response = cluster.api.call(node, &request.with_service_token()).await;
        let results = response.body["results"].as_array().expect("the batch has results");
        count += results.iter().filter(|result| result["status"] == 201).count() as u64;
    }
    count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn prefaulting_reduces_page_faults() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_exclusive_machine_use());
    for (node, bytes) in NODE_IDS.into_iter().zip(PREFAULT_BYTES) {
        cluster.node(node).set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", bytes);
    }
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 100_000_000)).await;
    // The warm-up also pages in the program's code and stacks.
    place_holds(&cluster).await;
    cluster::let_time_pass(WARM_UP).await;
    let page_faults_before = NODE_IDS.map(|node| (node, cluster.node(node).minor_page_fault_count()));
    let (mut hold_count, started_at) = (0, Instant::now());
    while hold_count < HOLD_COUNT {
        hold_count += place_holds(&cluster).await;
        assert!(started_at.elapsed() < TIMEOUT, "only {hold_count} holds");
    }
    let faults =
        page_faults_before.map(|(node, before)| cluster.node(node).minor_page_fault_count() - before);
    eprintln!("page faults for {hold_count} holds, the last without prefaulting: {faults:?}");
    for ((node, bytes), node_faults) in NODE_IDS.into_iter().zip(PREFAULT_BYTES).zip(faults) {
        assert!(4 * node_faults < faults[2], "node {node}");
        let memory = cluster.node(node).memory_bytes();
        assert!((bytes..2 * bytes).contains(&memory), "node {node} uses {memory} bytes");
    }
}
