//! Peers log an unreachable node once, and log once more when it reconnects.

use std::future::ready;
use std::time::Duration;

use cluster::{Cluster, Settings, let_time_pass, until};

const MEASUREMENT_WINDOW: Duration = Duration::from_secs(3);
/// Maximum log output of a node during `MEASUREMENT_WINDOW`. It allows a few lines for an election and leader
/// changes.
const BYTES_MAX: u64 = 4_000;
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn unreachable_node_is_logged_once() {
    let mut cluster = Cluster::start(Settings::light()).await;
    let others = [1, 2];
    let unreachable_counts = others.map(|node| cluster.node(node).log_count("peer is unreachable"));
    let reconnect_counts = others.map(|node| cluster.node(node).log_count("reconnected after"));
    cluster.kill(&[3]);
    for (node, before) in others.into_iter().zip(unreachable_counts) {
        let is_logged = || ready(cluster.node(node).log_count("peer is unreachable") == before + 1);
        until("node 3 is logged as unreachable", LOG_TIMEOUT, is_logged).await;
    }
    let before = others.map(|node| cluster.node(node).log_bytes());
    let_time_pass(MEASUREMENT_WINDOW).await;
    for (node, before) in others.into_iter().zip(before) {
        let new_bytes = cluster.node(node).log_bytes() - before;
        assert!(new_bytes < BYTES_MAX, "node {node} logged {new_bytes} bytes in {MEASUREMENT_WINDOW:?}");
    }
    cluster.start_node(3);
    for (node, before) in others.into_iter().zip(reconnect_counts) {
        let is_logged = || ready(cluster.node(node).log_count("reconnected after") == before + 1);
        until("node 3 is logged as reconnected", LOG_TIMEOUT, is_logged).await;
    }
    for (node, before) in others.into_iter().zip(unreachable_counts) {
        assert_eq!(
            cluster.node(node).log_count("peer is unreachable"),
            before + 1,
            "the outage is logged once"
        );
    }
}
