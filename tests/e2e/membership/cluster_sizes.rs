//! Tests the status check, membership, restore and node replacement on clusters of 1 to 7 nodes.

use std::time::Duration;

use cluster::invariants::check_cluster_state;
use cluster::{
    BuyerLoad, Cluster, ClusterSettings, LinkState, LoadProfile, Product, ReservationAttempt, wait_until,
};
use serde_json::Value;

use crate::e2e::membership::replacement_steps::{replace_node, start_replacement_node, try_replace_node};

const STATUS_CHECK_COMMAND: &str = "cluster status --check";

async fn run_sale(cluster: &Cluster, product: &str) -> Vec<ReservationAttempt> {
    let load = BuyerLoad::start(cluster, Product::new(product, 1_000), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    load.stop().await
}

fn write_config_with_nodes(cluster: &Cluster, nodes: &[u64]) {
    std::fs::write(
        cluster.config_path(),
        ClusterSettings::default().to_toml_with_nodes(cluster.ports, nodes),
    )
    .expect("write file");
}

#[tokio::test]
async fn single_node_leads_and_warns_that_it_has_no_failover() {
    let mut cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() }).await;
    assert_eq!(cluster.node(1).count_in_log("no failover"), 1);
    let run = cluster.run_cli(&[1], STATUS_CHECK_COMMAND).await;
    assert!(run.status == 0 && run.stdout.contains("no failover"), "{run:?}");
    // Operators' "no leader" alert reads this metric, so a single node must report it too.
    assert_eq!(cluster.api.metric_sum(1, "flashsale_raft_is_leader", "shard=\"0\"").await, Some(1));
    try_replace_node(&cluster, &[1], 1, 2).await.assert_fails(1, "flashsale backup");
    assert!(cluster.stop(1).await.success());
    assert_eq!(cluster.run_cli(&[1], STATUS_CHECK_COMMAND).await.status, 1);
}

#[tokio::test]
async fn status_check_fails_as_soon_as_quorum_is_lost() {
    let mut cluster = Cluster::start_with_proxies(ClusterSettings::light_load()).await;
    cluster.set_node_links(1, LinkState::Disconnected);
    let run = cluster.run_cli(&[1, 2, 3], STATUS_CHECK_COMMAND).await;
    assert_eq!(run.status, 0, "the quorum decides, not the isolated node: {run:?}");
    cluster.pause(2);
    cluster.run_cli(&[3], STATUS_CHECK_COMMAND).await.assert_fails(1, "no quorum for shard 0, shard 1");
    cluster.kill(&[2]);
    let run = cluster.run_cli(&[1, 2, 3], &format!("{STATUS_CHECK_COMMAND} --json")).await;
    let status = run.json();
    assert_eq!((run.status, status["shards"][0].get("leader")), (1, Some(&Value::Null)));
    cluster.run_cli(&[3], "cluster status").await.assert_success();
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn editing_configured_nodes_does_not_change_membership() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4], ..ClusterSettings::default() }).await;
    let reservation_attempts = run_sale(&cluster, "shoe").await;
    for nodes in [&[1][..], &[1, 2, 3, 4, 5]] {
        cluster.kill(&[1]);
        write_config_with_nodes(&cluster, nodes);
        cluster.start_and_wait(&[1]).await;
        assert_eq!(cluster.voters_by_shard().await, vec![vec![1, 2, 3]; 3]);
    }
    cluster.start_node(4);
    cluster.node(4).wait_for_log("the cluster already exists").await;
    assert!(!cluster.api.is_ready(4).await);
    cluster.kill(&[1, 4]);

    write_config_with_nodes(&cluster, &[5]);
    let run = cluster.run_cli(&[], "config check --config cluster.toml").await;
    assert!(run.stdout.contains("node-1 holds another node's data"), "{run:?}");

    write_config_with_nodes(&cluster, &[1, 2, 3]);
    cluster.start_and_wait(&[1]).await;
    check_cluster_state(&cluster, &reservation_attempts).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn backup_restores_into_any_cluster_size() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4, 5, 6, 7], ..ClusterSettings::with_small_log() })
            .await;
    let mut reservation_attempts = run_sale(&cluster, "three").await;
    for (name, size) in [("one", 1), ("seven", 7), ("six", 6), ("five", 5)] {
        cluster.run_cli(&[1], &format!("backup --out backup-{name}")).await.assert_success();
        cluster.kill(&cluster.running_nodes());
        let config = cluster.write_other_cluster_config(name, &Vec::from_iter(1..=size), false);
        cluster
            .run_cli(&[], &format!("restore --from backup-{name} --config {name}.toml --no-paused"))
            .await
            .assert_success();
        cluster.api.client.set_members(1..=size);
        (1..=size).for_each(|node| cluster.start_node_with_config(node, &config));
        cluster.wait_until_ready().await;
        reservation_attempts.extend(run_sale(&cluster, name).await);
    }
    check_cluster_state(&cluster, &reservation_attempts).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn two_lost_nodes_of_five_are_replaced() {
    let mut cluster = Cluster::start(ClusterSettings {
        storage_node_count: 5,
        spare_nodes: &[6, 7],
        ..ClusterSettings::default()
    })
    .await;
    let reservation_attempts = run_sale(&cluster, "shoe").await;
    cluster.kill(&[1, 2]);
    for (old, new) in [(1, 6), (2, 7)] {
        start_replacement_node(&mut cluster, old, new).await;
        replace_node(&cluster, &[3, 4, 5], old, new).await;
    }
    check_cluster_state(&cluster, &reservation_attempts).await;
    cluster.kill(&[3, 4]);
    run_sale(&cluster, "boot").await;
}

/// Node 2 never connects to the new node's original directory. If it accepted the empty one, it could win an
/// election with that node's vote and without the writes that the original directory held.
#[tokio::test]
async fn node_that_missed_a_replacement_rejects_the_new_node_with_an_empty_directory() {
    let settings =
        ClusterSettings { storage_node_count: 5, spare_nodes: &[6], ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start(settings).await;
    cluster.kill(&[1, 2]);
    let new_node_config = start_replacement_node(&mut cluster, 1, 6).await;
    replace_node(&cluster, &[3, 4, 5], 1, 6).await;
    cluster.kill(&[6]);
    cluster.start_and_wait(&[2]).await;
    wait_until("node 2 has applied the replacement", Duration::from_secs(30), || async {
        let Some(shard) = cluster.api.shard(3, 0).await else { return false };
        let applied_index = |node| shard.replica(node).map(|replica| replica.applied_index);
        applied_index(3).is_some() && applied_index(2) >= applied_index(3)
    })
    .await;

    cluster.kill(&[3, 4, 5]);
    std::fs::remove_dir_all(cluster.data_dir(6)).expect("remove data directory");
    let new_node_run = cluster.node(6).run_until_exit(&new_node_config).await;
    new_node_run.assert_last_stderr_line(1, &["node 6 is registered with a different data directory"]);
}
