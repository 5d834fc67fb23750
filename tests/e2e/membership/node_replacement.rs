//! Tests replacing a node under load. In one test the old node is lost with its disk, and in the other it is
//! still running.

use std::time::{Duration, Instant};

use cluster::{
    ApiRequest, AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, wait_until,
};
use serde_json::json;

use crate::e2e::membership::replacement_steps::{
    fetch_shard_roles, replace_command_args, replace_node, start_replacement_node,
};

const STOCK: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(20);

fn settings_with_spare_node() -> ClusterSettings {
    ClusterSettings { spare_nodes: &[4], ..ClusterSettings::with_small_log() }
}

#[tokio::test]
async fn lost_node_is_replaced_and_new_node_votes() {
    let mut cluster = Cluster::start(settings_with_spare_node()).await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), LoadProfile::default())
            .await;
    load.wait_for_reserved_units(40).await;
    cluster.wipe(&[2]);
    load.wait_for_reserved_units(40).await;
    start_replacement_node(&mut cluster, 2, 4).await;
    assert!(!cluster.api.is_ready(4).await, "node 4 must not be ready before it is a member");
    let replace_output = replace_node(&cluster, &[1, 3], 2, 4).await;
    assert!(replace_output.stderr.contains("3 of 3 shards done"), "{}", replace_output.stderr);
    let repeated_output =
        cluster.run_cli(&[4, 1], &format!("{} --json", replace_command_args(&cluster, 2, 4))).await;
    repeated_output.assert_success();
    assert_eq!(repeated_output.json()["done"], true);
    assert!(
        repeated_output.stderr.contains("3 of 3 shards done"),
        "a repeated command should report completion: {repeated_output:?}"
    );
    load.wait_for_reserved_units(40).await;
    wait_until("the new node is ready", TIMEOUT, || cluster.api.is_ready(4)).await;

    // With another node down, every quorum needs the new node.
    let leader = cluster.leader_of(&load.current_product()).await;
    let victim = if leader == 4 { 1 } else { leader };
    cluster.kill(&[victim]);
    availability_probe.assert_recovers(Instant::now()).await;
    load.wait_for_reserved_units(40).await;
    // The node restarts with its original configuration, which still lists the replaced node.
    cluster.start_and_wait(&[victim]).await;

    cluster
        .start_expecting_exit(2)
        .await
        .assert_last_stderr_line(1, &["node 2 was replaced by another node"]);
    cluster.node(2).set_env("FLASHSALE_RETIRED_EXIT_CODE", 3);
    cluster
        .start_expecting_exit(2)
        .await
        .assert_last_stderr_line(3, &["node 2 was replaced by another node"]);

    let status = cluster.run_cli(&[1, 3], "cluster status").await.stdout;
    assert!(status.contains("1, 3, 4"), "{status}");
    assert!(
        status.contains(&cluster.ports.http_address(4).to_string()),
        "the status should show node 4's HTTP address: {status}"
    );
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn new_node_serves_before_it_passes_the_voting_probe() {
    let mut cluster = Cluster::start(settings_with_spare_node()).await;
    start_replacement_node(&mut cluster, 3, 4).await;
    let probe = async |node| cluster.api.client.send(node, &ApiRequest::get("/readyz?voting=true")).await;

    // The shard that node 3 leads needs one step more than the others, so the replacement stays unfinished.
    wait_until("node 3 leads a shard", TIMEOUT, async || cluster.api.leaders(1).await.contains(&Some(3)))
        .await;
    let step = ApiRequest::new(reqwest::Method::PUT, "/v1/cluster/nodes/3/replacement")
        .with_admin_token()
        .body(json!({ "new": 4, "peer": cluster.ports.peer_address(4).to_string() }));
    wait_until("node 3 hands over a shard", TIMEOUT, async || {
        cluster.api.call(1, &step).await.body["shards"].to_string().contains("handing_over")
    })
    .await;
    wait_until("node 4 serves", TIMEOUT, || cluster.api.is_ready(4)).await;

    let refusal = probe(4).await.expect("an answer");
    assert!(refusal.status == 503 && refusal.str_field("detail").contains("does not vote"), "{refusal:?}");
    assert_eq!(probe(1).await.expect("an answer").status, 200);

    replace_node(&cluster, &[1, 2], 3, 4).await;
    wait_until("node 4 votes", TIMEOUT, async || probe(4).await.is_ok_and(|answer| answer.status == 200))
        .await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn running_node_is_replaced_and_exits() {
    let mut cluster = Cluster::start(settings_with_spare_node()).await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), LoadProfile::default())
            .await;
    // Each node should lead one of the three shards, so node 2 will have to transfer leadership.
    wait_until("node 2 leads a shard", TIMEOUT, async || cluster.api.leaders(1).await.contains(&Some(2)))
        .await;
    load.wait_for_reserved_units(40).await;
    start_replacement_node(&mut cluster, 2, 4).await;
    replace_node(&cluster, &[1, 2, 3], 2, 4).await;
    assert_eq!(fetch_shard_roles(&cluster, 3, 2).await, [None, None, None]);
    let status = cluster.node(2).wait_for_exit().await;
    assert_eq!(status.code(), Some(1), "a replaced node should exit with status 1: {status}");
    assert_eq!(cluster.node(2).count_in_log("node 2 was replaced by another node"), 1);
    let exit = cluster.start_expecting_exit(2).await;
    assert_eq!(exit.status, 1, "a replaced node must not start again: {}", exit.stderr);
    load.wait_for_reserved_units(40).await;
    wait_until("the new node leads a shard", TIMEOUT, async || {
        cluster.api.leaders(1).await.contains(&Some(4))
    })
    .await;
    load.stop_and_check(&cluster).await;
}
