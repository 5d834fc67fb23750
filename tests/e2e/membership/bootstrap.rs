//! Two empty nodes must not bootstrap a new cluster while the third node in their configuration, which has
//! data, is down, even though they form a quorum.

use std::future::ready;
use std::time::Duration;

use cluster::{Cluster, Settings, until};

const TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn empty_nodes_do_not_bootstrap_while_third_restarts() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5], ..Settings::default() }).await;
    let config = cluster.other_cluster_config("test", &[1, 4, 5], false);
    cluster.kill(&[1]);
    let empty_nodes = [4, 5];
    empty_nodes.into_iter().for_each(|node| cluster.start_node_with(node, &config));
    wait_for_log(
        &mut cluster,
        empty_nodes,
        "waiting for all configured nodes to respond before bootstrapping the cluster",
    )
    .await;
    cluster.start_node(1);
    // A node that had initialized a Raft group by now would not log this.
    wait_for_log(&mut cluster, empty_nodes, "the cluster already exists").await;
    cluster.kill(&empty_nodes);
    cluster.wait_until_ready().await;
}

async fn wait_for_log(cluster: &mut Cluster, nodes: [u64; 2], expected: &str) {
    for id in nodes {
        let node = cluster.node(id);
        until(&format!("node {id} logs: {expected}"), TIMEOUT, || ready(node.log_count(expected) > 0)).await;
    }
}
