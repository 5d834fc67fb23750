//! Tests that each node logs an unreachable peer only once, and logs once more when the peer reconnects.

use std::future::ready;
use std::time::Duration;

use cluster::{Cluster, ClusterSettings, let_time_pass, wait_until};

const MEASUREMENT_WINDOW: Duration = Duration::from_secs(3);
/// Maximum log output of a node during `MEASUREMENT_WINDOW`. It allows a few lines for an election and leader
/// changes.
const LOGGED_BYTES_MAX: u64 = 4_000;
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn unreachable_node_is_logged_once() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    let surviving_nodes = [1, 2];
    let unreachable_counts =
        surviving_nodes.map(|node| cluster.node(node).count_in_log("peer is unreachable"));
    let reconnect_counts = surviving_nodes.map(|node| cluster.node(node).count_in_log("reconnected after"));
    cluster.kill(&[3]);
    for (node, count_before) in surviving_nodes.into_iter().zip(unreachable_counts) {
        let is_logged = || ready(cluster.node(node).count_in_log("peer is unreachable") == count_before + 1);
        wait_until("node 3 is logged as unreachable", LOG_TIMEOUT, is_logged).await;
    }
    let log_bytes_before = surviving_nodes.map(|node| cluster.node(node).log_bytes());
    let_time_pass(MEASUREMENT_WINDOW).await;
    for (node, bytes_before) in surviving_nodes.into_iter().zip(log_bytes_before) {
        let new_bytes = cluster.node(node).log_bytes() - bytes_before;
        assert!(
            new_bytes < LOGGED_BYTES_MAX,
            "node {node} logged {new_bytes} bytes in {MEASUREMENT_WINDOW:?}"
        );
    }
    cluster.start_node(3);
    for (node, count_before) in surviving_nodes.into_iter().zip(reconnect_counts) {
        let is_logged = || ready(cluster.node(node).count_in_log("reconnected after") == count_before + 1);
        wait_until("node 3 is logged as reconnected", LOG_TIMEOUT, is_logged).await;
    }
    for (node, count_before) in surviving_nodes.into_iter().zip(unreachable_counts) {
        assert_eq!(
            cluster.node(node).count_in_log("peer is unreachable"),
            count_before + 1,
            "the outage is logged once"
        );
    }
}
