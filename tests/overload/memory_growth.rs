//! Tests that `storage.prefault_bytes` avoids page faults while a node's state grows quickly.

use std::time::Duration;

use cluster::{Cluster, ClusterSettings, NODE_IDS, Product};

use crate::overload::buyer::{BuyerPool, PRODUCT_ID};
use crate::overload::stats::LoadStats;

/// The amount of memory that node 1 prefaults (touches in advance). The other nodes serve as the baseline.
const PREFAULT_BYTES: u64 = 256 << 20;
/// Number of holds to create. They must cause most of a baseline node's page faults, but use only a small
/// part of the prefaulted memory.
const HOLD_COUNT: u64 = 30_000;
const TIMEOUT: Duration = Duration::from_secs(120);
/// The warm-up lasts long enough to test that the node keeps its prefaulted memory. By default, the allocator
/// would return that unused memory to the OS after one second.
const WARM_UP: Duration = Duration::from_secs(2);
/// Length of each round of load, short enough that a fast machine does not overshoot `HOLD_COUNT` by much.
const LOAD_ROUND_DURATION: Duration = Duration::from_millis(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prefaulting_reduces_page_faults() {
    let mut cluster = Cluster::prepare(ClusterSettings::default());
    cluster.node(1).set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", PREFAULT_BYTES);
    cluster.start_all().await;
    cluster.api.put_product(&Product::new(PRODUCT_ID, 100_000_000)).await;
    let addresses = NODE_IDS.map(|node| cluster.ports.http_address(node));
    // The warm-up also pages in the program's code and stacks.
    BuyerPool::new(&addresses, addresses.len()).run_for(WARM_UP).await;
    let mut pool = BuyerPool::new(&addresses, 128);
    let page_faults_before = NODE_IDS.map(|node| (node, cluster.node(node).minor_page_fault_count()));
    let mut stats = LoadStats::default();
    while stats.grant_count() < HOLD_COUNT {
        stats += pool.run_for(LOAD_ROUND_DURATION).await;
        assert!(stats.elapsed < TIMEOUT, "{stats}");
    }
    let hold_count = stats.grant_count();
    let [node_1_faults, node_2_faults, node_3_faults] =
        page_faults_before.map(|(node, before)| cluster.node(node).minor_page_fault_count() - before);
    eprintln!(
        "page faults for {hold_count} holds: {node_1_faults} with prefaulting, {node_2_faults} and {node_3_faults} without"
    );
    assert!(4 * node_1_faults < node_2_faults.min(node_3_faults));
    let memory = cluster.node(1).memory_bytes();
    assert!((PREFAULT_BYTES..2 * PREFAULT_BYTES).contains(&memory), "node 1 uses {memory} bytes");
}
