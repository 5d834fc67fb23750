//! Two empty nodes must not bootstrap a new cluster while the third node in their configuration, which has
//! data, is down, even though they form a quorum.

use std::future::ready;
use std::time::Duration;

use cluster::{Cluster, Settings, until};

const SOON: Duration = Duration::from_secs(20);

#[tokio::test]
async fn two_empty_nodes_found_nothing_while_the_third_restarts() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5], ..Settings::default() }).await;
    let config = cluster.config_of_another("test", &[1, 4, 5], false);
    cluster.kill(&[1]);
    let newcomers = [4, 5];
    newcomers.into_iter().for_each(|node| cluster.start_node_with(node, &config));
    say(
        &mut cluster,
        newcomers,
        "waiting for all configured nodes to respond before bootstrapping the cluster",
    )
    .await;
    cluster.start_node(1);
    // A node that had initialized a Raft group by now would not log this.
    say(&mut cluster, newcomers, "the cluster already exists").await;
    cluster.kill(&newcomers);
    cluster.ready().await;
}

async fn say(cluster: &mut Cluster, nodes: [u64; 2], words: &str) {
    for id in nodes {
        let node = cluster.node(id);
        until(&format!("node {id} logs: {words}"), SOON, || ready(node.said(words) > 0)).await;
    }
}
