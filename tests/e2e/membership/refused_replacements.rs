//! Tests invalid requests to replace a node. Each must fail with a one-line reason and leave the membership
//! unchanged. Also tests that nodes without data do not bootstrap a second cluster beside an existing one.

use std::time::Duration;

use cluster::{Cluster, ClusterSettings, MachineShare, wait_until};

use crate::e2e::membership::replacement_steps::{
    assert_voters, fetch_shard_roles, replace_node, start_and_wait_for_http, try_replace_node,
};

const TIMEOUT: Duration = Duration::from_secs(20);

fn settings() -> ClusterSettings {
    ClusterSettings {
        spare_nodes: &[4, 5, 6],
        machine_share: MachineShare::Quarter,
        ..ClusterSettings::with_small_log()
    }
}

/// Asserts that a replacement fails with a one-line error that contains all of `expected`.
async fn assert_refused(cluster: &Cluster, old: u64, new: u64, expected: &[&str]) {
    try_replace_node(cluster, &[1], old, new).await.assert_one_line_error(1, expected);
    assert_voters(cluster, 1, &[1, 2, 3]).await;
}

#[tokio::test]
async fn unsafe_replacements_are_refused() {
    let mut cluster = Cluster::start(settings()).await;
    assert_refused(&cluster, 2, 4, &["node 4 cannot join", "refused"]).await;
    assert_refused(&cluster, 2, 2, &["node 2 cannot replace itself"]).await;
    assert_refused(&cluster, 2, 3, &["node 3 is already a member"]).await;

    let config_path = cluster.write_replacement_config(2, 4);
    let text = std::fs::read_to_string(&config_path).expect("read config file");
    let other_config_path = cluster.file_path("foreign.toml");
    let other_config =
        text.replace("name = \"test\"", "name = \"another\"").replace("\"nodes\"", "\"others\"");
    std::fs::write(&other_config_path, other_config).expect("write file");
    start_and_wait_for_http(&mut cluster, 4, &other_config_path).await;
    assert_refused(&cluster, 2, 4, &["node 4 cannot join", "cluster \"another\""]).await;
    cluster.kill(&[4]);

    start_and_wait_for_http(&mut cluster, 4, &config_path).await;
    assert_refused(&cluster, 7, 4, &["node 7 is not a member"]).await;
    // Node 3 is a member and node 7 is not, which is also how a finished replacement of 7 by 3 would look.
    // That replacement never happened, so the command must fail and must not mark an id as replaced.
    assert_refused(&cluster, 7, 3, &["node 7 is not a member", "`--old` names the node to remove"]).await;
    assert_refused(&cluster, 4, 2, &["node 4 is not a member", "`flashsale cluster status`"]).await;
    cluster.kill(&[3]);
    try_replace_node(&cluster, &[1], 2, 4).await.assert_fails(1, "node 3 is not responding");
    assert_eq!(fetch_shard_roles(&cluster, 1, 4).await, [None, None, None]);
    cluster.start_node(3);
    wait_until("node 3 is ready", TIMEOUT, || cluster.api.is_ready(3)).await;
    replace_node(&cluster, &[1, 3], 2, 4).await;
    check_after_replacement(&cluster).await;
}

/// Checks the refusals after node 4 has replaced node 2. Repeating the same replacement still succeeds.
async fn check_after_replacement(cluster: &Cluster) {
    let refusals = [
        (4, 2, "node 2 was already replaced, and its id cannot be reused"),
        (2, 5, "node 2 was already replaced by node 4: to replace that node, use `--old 4 --new 5`"),
        (2, 3, "node 2 was already replaced by node 4"),
        (7, 4, "node 4 is already the replacement for node 2"),
        (3, 4, "node 4 is already the replacement for node 2"),
    ];
    for (old, new, expected) in refusals {
        try_replace_node(cluster, &[4, 1], old, new).await.assert_one_line_error(1, &[expected]);
    }
    try_replace_node(cluster, &[3], 2, 4).await.assert_success();
    assert_voters(cluster, 1, &[1, 3, 4]).await;
}

#[tokio::test]
async fn node_with_different_history_is_refused() {
    let mut cluster = Cluster::start(settings()).await;
    let separate_cluster_config = cluster.file_path("separate.toml");
    std::fs::write(
        &separate_cluster_config,
        ClusterSettings::with_small_log().to_toml_with_nodes(cluster.ports, &[4, 5, 6]),
    )
    .expect("write file");
    for node in [4, 5, 6] {
        cluster.start_node_with_config(node, &separate_cluster_config);
    }
    cluster.wait_until_ready().await;
    assert_refused(&cluster, 2, 4, &["node 4 already has data from a different history"]).await;
}

/// Two nodes without data start while the third configured node, which has data, is down. The two form a
/// quorum, but must not bootstrap a new cluster.
#[tokio::test]
async fn two_empty_nodes_do_not_bootstrap_while_the_node_with_data_is_down() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4, 5], ..ClusterSettings::light_load() }).await;
    let config = cluster.write_other_cluster_config("test", &[1, 4, 5], false);
    cluster.kill(&[1]);
    let empty_nodes = [4, 5];
    empty_nodes.into_iter().for_each(|node| cluster.start_node_with_config(node, &config));
    for node in empty_nodes {
        let waiting = "waiting for all configured nodes to respond before bootstrapping the cluster";
        cluster.node(node).wait_for_log(waiting).await;
    }
    cluster.start_node(1);
    for node in empty_nodes {
        // A node logs this only if it has not bootstrapped a Raft group of its own.
        cluster.node(node).wait_for_log("the cluster already exists").await;
    }
    cluster.kill(&empty_nodes);
    cluster.wait_until_ready().await;
}
