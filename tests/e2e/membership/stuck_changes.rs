//! Tests the ways out of a change whose new node is lost, and the move of a node to another address.

use std::time::Duration;

use cluster::{
    ApiRequest, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS, NodeRole, Product, wait_until,
};
use serde_json::json;

use crate::e2e::membership::replacement_steps::{
    replace_node, start_and_wait_for_http, start_replacement_node, try_replace_node,
};

const TIMEOUT: Duration = Duration::from_secs(30);

async fn start_sale(storage_node_count: u64, spare_nodes: &'static [u64]) -> (Cluster, BuyerLoad) {
    let cluster =
        Cluster::start(ClusterSettings { storage_node_count, spare_nodes, ..ClusterSettings::light_load() })
            .await;
    let newest_rules = Some(u64::from(engine::MAX_STATE_MACHINE_VERSION));
    wait_until("shard 0 runs the newest rules", TIMEOUT, async || {
        cluster.api.metric_sum(1, "flashsale_rules", "shard=\"0\"").await == newest_rules
    })
    .await;
    let profile = LoadProfile {
        buyer_count: 4,
        delay_between_buyers: Duration::from_millis(80),
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", 300), profile).await;
    load.wait_for_reserved_units(5).await;
    (cluster, load)
}

/// Runs a command on node 1, and asserts that it succeeds and prints `expected`.
async fn assert_prints(cluster: &Cluster, args: &str, expected: &str) {
    let output = cluster.run_cli(&[1], args).await;
    output.assert_success();
    assert!(output.stdout.contains(expected) || output.stderr.contains(expected), "{expected}: {output:?}");
}

/// Starts to grow a single node to three replicas, and kills the first new node.
async fn grow_and_lose_first(cluster: &mut Cluster, new_nodes: [u64; 2]) {
    cluster.start_joining_nodes(&new_nodes, NodeRole::Storage).await;
    let plan = format!("{} --replicas 3 --dry-run", cluster.add_node_args(&new_nodes));
    assert_prints(cluster, &plan, "warning: the quorum of shards 0, 1, 2 will depend on new nodes").await;
    let nodes = new_nodes.map(|id| json!({ "id": id, "peer": cluster.ports.peer_address(id).to_string() }));
    cluster.start_cluster_change(json!({ "type": "add_nodes", "nodes": nodes, "replicas": 3 })).await;
    cluster.kill(&new_nodes[..1]);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn stuck_growth_is_aborted_or_continues_with_a_spare() {
    let (mut cluster, load) = start_sale(1, &[2, 3, 4, 5, 6]).await;
    grow_and_lose_first(&mut cluster, [2, 3]).await;
    let conflict = cluster.run_cli(&[1], "cluster rebalance").await;
    conflict.assert_one_line_error(1, &["cluster abort", "cluster replace"]);
    assert!(!conflict.stderr.contains("remove-node"), "{conflict:?}");
    assert_prints(&cluster, "cluster abort", "warning: nodes 2, 3 will be retired").await;
    assert_eq!(cluster.voters_by_shard().await, [[1]; 3]);
    assert_eq!(cluster.node(3).wait_for_exit().await.code(), Some(1));
    assert_prints(&cluster, "cluster abort", "nothing to abort").await;
    cluster.run_cli(&[1], &cluster.add_node_args(&[2])).await.assert_fails(1, "cannot be reused");

    grow_and_lose_first(&mut cluster, [4, 5]).await;
    cluster.start_joining_nodes(&[6], NodeRole::Storage).await;
    try_replace_node(&cluster, &[1], 4, 6).await.assert_success();
    cluster.api.client.set_members([1, 5, 6]);
    cluster.wait_for_cluster_change().await;
    assert_eq!(cluster.voters_by_shard().await, [[1, 5, 6]; 3]);
    load.wait_for_reserved_units(5).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn abort_moves_a_voter_back() {
    let (mut cluster, load) = start_sale(3, &[4, 5]).await;
    cluster.start_joining_nodes(&[4, 5], NodeRole::Storage).await;
    let nodes = [4, 5].map(|id| json!({ "id": id, "peer": cluster.ports.peer_address(id).to_string() }));
    cluster.start_cluster_change(json!({ "type": "add_nodes", "nodes": nodes })).await;
    cluster.kill(&[5]);
    wait_until("node 4 has replaced a voter", TIMEOUT, async || {
        cluster.voters_by_shard().await.iter().any(|voters| voters.len() == 3 && voters.contains(&4))
    })
    .await;
    assert_prints(&cluster, "cluster abort", "done: abort").await;
    cluster.wait_for_cluster_change().await;
    assert_eq!(cluster.voters_by_shard().await, [NODE_IDS; 3]);
    load.wait_for_reserved_units(5).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn removal_that_leaves_one_replica_warns() {
    let (mut cluster, load) = start_sale(1, &[2, 3]).await;
    grow_and_lose_first(&mut cluster, [2, 3]).await;
    assert_prints(&cluster, "cluster remove-node 2", "warning: each shard will have one replica").await;
    cluster.api.client.set_members([1, 3]);
    cluster.wait_for_cluster_change().await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn half_done_replacement_is_aborted_and_can_start_again() {
    let (mut cluster, load) = start_sale(3, &[4, 5]).await;
    let lost_node_config = start_replacement_node(&mut cluster, 3, 4).await;
    // The shard that node 3 leads needs one step more than the others, so the replacement stays unfinished.
    wait_until("node 3 leads a shard", TIMEOUT, async || cluster.api.leaders(1).await.contains(&Some(3)))
        .await;
    let step = ApiRequest::new(reqwest::Method::PUT, "/v1/cluster/nodes/3/replacement")
        .with_admin_token()
        .body(json!({ "new": 4, "peer": cluster.ports.peer_address(4).to_string() }));
    wait_until("node 4 is ready to vote in a shard", TIMEOUT, async || {
        let shards = cluster.api.call(1, &step).await.body["shards"].to_string();
        cluster.timeline.record(shards.clone());
        shards.contains("done") || shards.contains("handing_over")
    })
    .await;
    cluster.kill(&[4]);
    assert_prints(&cluster, "cluster status", "in progress: replace node 3 with node 4").await;
    assert_prints(&cluster, "cluster abort", "done: abort").await;
    cluster.wait_for_cluster_change().await;
    assert_eq!(cluster.voters_by_shard().await, [NODE_IDS; 3]);
    try_replace_node(&cluster, &[2], 3, 4).await.assert_fails(1, "was aborted");
    assert_prints(&cluster, "cluster rebalance --dry-run", "no replica moves").await;
    cluster.start_node_with_config(4, &lost_node_config);
    assert_eq!(cluster.node(4).wait_for_exit().await.code(), Some(1));

    start_replacement_node(&mut cluster, 3, 5).await;
    replace_node(&cluster, &[1, 2], 3, 5).await;
    cluster.node(3).wait_for_exit().await;
    cluster.wait_for_cluster_change().await;
    load.wait_for_reserved_units(5).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn moved_node_is_reached_by_nodes_whose_files_have_its_old_address() {
    let (mut cluster, load) = start_sale(3, &[]).await;
    let [other, old, new] = [2, 3, 9].map(|node| cluster.ports.peer_address(node).to_string());
    for wrong in [&new, &other] {
        let refusal = cluster.run_cli(&[1], &format!("cluster set-address 3={wrong}")).await;
        refusal.assert_one_line_error(1, &["node 3 does not respond at"]);
    }
    let (old_config, new_config) = (cluster.config_path(), cluster.file_path("moved.toml"));
    let text = std::fs::read_to_string(&old_config).expect("file is read");
    std::fs::write(&new_config, text.replace(&old, &new)).expect("file is written");
    for (address, config) in [(new, new_config), (old, old_config)] {
        cluster.kill(&[3]);
        start_and_wait_for_http(&mut cluster, 3, &config).await;
        assert_prints(
            &cluster,
            &format!("cluster set-address 3={address}"),
            "done: set the address of node 3",
        )
        .await;
        assert_prints(&cluster, "cluster status", &address).await;
        // With node 2 down, every quorum needs the moved node.
        cluster.kill(&[2]);
        load.wait_for_reserved_units(5).await;
        cluster.start_node(2);
        cluster.wait_for_cluster_change().await;
    }
    load.stop_and_check(&cluster).await;
}
