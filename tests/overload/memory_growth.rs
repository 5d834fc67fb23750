//! Tests that `storage.prefault_bytes` and the memory reserve avoid page faults while a node's state grows quickly.

use std::time::{Duration, Instant};

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, wait_until};
use reqwest::Method;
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

/// Returns each node's page faults for at least `hold_count_min` holds.
async fn count_page_faults(cluster: &mut Cluster, hold_count_min: u64) -> [u64; 3] {
    let page_faults_before = NODE_IDS.map(|node| (node, cluster.node(node).minor_page_fault_count()));
    let started_at = Instant::now();
    let mut hold_count = 0;
    while hold_count < hold_count_min {
        hold_count += place_holds(cluster).await;
        assert!(started_at.elapsed() < TIMEOUT, "only {hold_count} holds");
    }

    let faults =
        page_faults_before.map(|(node, before)| cluster.node(node).minor_page_fault_count() - before);
    eprintln!("page faults for {hold_count} holds, the last without prefaulting: {faults:?}");
    faults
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
    let faults = count_page_faults(&mut cluster, HOLD_COUNT).await;
    for ((node, bytes), node_faults) in NODE_IDS.into_iter().zip(PREFAULT_BYTES).zip(faults) {
        assert!(4 * node_faults < faults[2], "node {node}");
        let memory = cluster.node(node).memory_bytes();
        assert!((bytes..2 * bytes).contains(&memory), "node {node} uses {memory} bytes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn reserve_reduces_page_faults_and_is_returned_after_the_sale() {
    let mut cluster = Cluster::prepare(ClusterSettings {
        adapts_to_bursts: true,
        ..ClusterSettings::with_exclusive_machine_use()
    });
    cluster.node(1).set_env("FLASHSALE__LIMITS__MEMORY_BYTES", "8GiB");
    cluster.node(2).set_env("FLASHSALE__LIMITS__MEMORY_BYTES", "2GiB");
    cluster.node(3).set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", 0);
    cluster.start_all().await;
    let api = cluster.api.clone();
    let mib = async |node, name| api.metric_sum(node, name, "").await.expect("metrics") >> 20;
    let wait_for_reserves = async |sizes: [u64; 3]| {
        for (node, size) in NODE_IDS.into_iter().zip(sizes) {
            let has_size = || async { mib(node, "flashsale_memory_reserve_bytes").await == size };
            wait_until(&format!("node {node} has a reserve of {size} MiB"), TIMEOUT, has_size).await;
        }
    };

    let far_future = json!({ "opens_at": "2100-01-01T00:00:00Z" });
    assert!(api.put_product_with_fields(&Product::new("later", 100_000_000), far_future).await.is_success());
    api.put_product(&Product::new("hat", 10_000)).await;
    wait_for_reserves([3, 3, 0]).await;

    api.put_product(&Product::new("shoe", 100_000_000)).await;
    place_holds(&cluster).await;
    wait_for_reserves([256, 128, 0]).await;
    assert!(mib(1, "flashsale_memory_used_bytes").await < 256, "the reserve does not count as used");

    // The first holds fit in the huge pages from startup, and buffers grow at first.
    count_page_faults(&mut cluster, 2 * HOLD_COUNT).await;
    let faults = count_page_faults(&mut cluster, 4 * HOLD_COUNT).await;
    assert!(4 * faults[0].min(faults[1]) < 3 * faults[2], "{faults:?}");

    wait_for_reserves([256, 128, 0]).await;
    let resident_mib = mib(1, "process_resident_memory_bytes").await;
    let close = ApiRequest::new(Method::PATCH, "/v1/products/shoe").with_admin_token();
    let response = api
        .call(
            1,
            &close.body(json!({ "opens_at": "2000-01-01T00:00:00Z", "closes_at": "2001-01-01T00:00:00Z" })),
        )
        .await;
    assert!(response.is_success(), "{response:?}");
    wait_for_reserves([3, 3, 0]).await;
    let is_returned = || async { mib(1, "process_resident_memory_bytes").await + 200 < resident_mib };
    wait_until("the OS has the reserve back", TIMEOUT, is_returned).await;
}
