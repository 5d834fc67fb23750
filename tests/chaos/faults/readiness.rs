//! `/readyz`, which load balancers rely on, fails on a node without a quorum.

use std::time::Duration;

use cluster::{Cluster, Settings, until};

/// A killed node's connections reset immediately. The margin is for a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn node_is_not_ready_without_quorum() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let api = cluster.api.clone();
    cluster.kill(&[1]);
    assert!(api.is_ready(2).await, "two of three nodes are a quorum");
    cluster.kill(&[2]);
    until("node 3 reports not ready", WAIT_TIMEOUT, || async { !api.is_ready(3).await }).await;
    cluster.start_node(1);
    until("node 3 is ready again", WAIT_TIMEOUT, || api.is_ready(3)).await;
    assert_eq!(cluster.running_nodes(), [1, 3]);
}
