//! A node whose state has diverged exits once a quorum disagrees with it, and not earlier.

use std::time::Duration;

use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings, until};

use super::log_tampering;

/// The shard whose preferred leader is node 1.
const SHARD: u16 = 0;
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
const MISMATCH_MESSAGE: &str = "replica states differ at log index";

#[tokio::test]
async fn diverged_node_exits_and_refuses_to_restart() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let load =
        BuyerLoad::start(&cluster, Product::on_shard(SHARD, "shoe", 400), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    assert!(cluster.stop(3).await.success());
    alter_log(&cluster, 3).await;

    let exit = cluster.start_expecting_exit(3).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let lines: Vec<&str> = exit.stderr.lines().filter(|line| line.contains("diverged")).collect();
    let directory = cluster.data_dir(3).display().to_string();
    assert_eq!(lines.len(), 1, "divergence is logged once: {}", exit.stderr);
    for expected in ["node 3", "shard 0", "at log index", "keep", &*directory, "replace the node"] {
        assert!(lines[0].contains(expected), "`{expected}` not found in: {}", lines[0]);
    }

    let exit = cluster.start_expecting_exit(3).await;
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(last_line.contains("node 3 diverged") && last_line.contains("refusing to start"), "{last_line}");

    load.wait_for_grants(20).await;
    drop(load.stop().await);
    for node in [1, 2] {
        assert!(cluster.node(node).describe_status().contains("is running"), "the other nodes keep running");
        until("the others agree", WAIT_TIMEOUT, || async {
            differing_replicas(&cluster, node).await == Some(0)
        })
        .await;
    }
}

#[tokio::test]
async fn two_differing_nodes_keep_running_until_third_breaks_tie() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let product = Product::on_shard(SHARD, "shoe", 400);
    let name = product.id.clone();
    let load = BuyerLoad::start(&cluster, product, LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    drop(load.stop().await);
    for node in [3, 2, 1] {
        assert!(cluster.stop(node).await.success());
    }
    alter_log(&cluster, 1).await;

    cluster.start_node(1);
    cluster.start_node(2);
    for node in [1, 2] {
        let reports_mismatch = || async { differing_replicas(&cluster, node).await == Some(1) };
        until("the node detects the mismatch", WAIT_TIMEOUT, reports_mismatch).await;
    }
    until("the diverged node leads", WAIT_TIMEOUT, || async {
        cluster.api.shard(2, SHARD).await.is_some_and(|shard| shard.leader == Some(1))
    })
    .await;
    for node in [1, 2] {
        assert!(
            cluster.node(node).describe_status().contains("is running"),
            "no node exits without a quorum against it"
        );
        assert_eq!(cluster.node(node).log_count(MISMATCH_MESSAGE), 1, "the mismatch is logged once a minute");
    }

    cluster.start_node(3);
    let status = cluster.node(1).wait_for_exit().await;
    assert_eq!(status.code(), Some(1));
    assert_eq!(cluster.node(1).log_count("node 1 diverged"), 1);
    let leader = cluster.leader_of(&name).await;
    assert!([2, 3].contains(&leader), "unexpected leader: {leader}");
    let load = BuyerLoad::start(&cluster, Product::on_shard(SHARD, "hat", 400), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    drop(load.stop().await);
    for node in [2, 3] {
        until("the others agree", WAIT_TIMEOUT, || async {
            differing_replicas(&cluster, node).await == Some(0)
        })
        .await;
    }
}

/// Returns the number of replicas of the shard that `node` has found to differ from its own.
async fn differing_replicas(cluster: &Cluster, node: u64) -> Option<u64> {
    cluster.api.metric(node, "flashsale_raft_differing_replicas", "shard=\"0\"").await
}

async fn alter_log(cluster: &Cluster, node: u64) {
    cluster.timeline.record(format!("alter the log of {node}"));
    log_tampering::alter_stock(&cluster.data_dir(node).join("log"), SHARD, Settings::default().segment_bytes)
        .await;
}
