//! Tests disks and links that degrade and stay so, with the default timers.

use std::time::Duration;

use cluster::invariants::check_cluster_state;
use cluster::{
    ApiRequest, BuyerLoad, Cluster, ClusterSettings, LinkState, LoadProfile, NODE_IDS, Product,
    ReservationRequest, let_time_pass, time_limit, wait_until,
};
use serde_json::{Value, json};

use super::frozen_reads::wait_until_unready;

const TIMEOUT: Duration = Duration::from_secs(30);
const SLOW_SYNC: Duration = Duration::from_millis(400);
/// Long enough for two transfers to a preferred leader.
const OBSERVATION_TIME: Duration = Duration::from_secs(8);

/// Starts three nodes that lead one shard each.
async fn start(settings: ClusterSettings) -> Cluster {
    let mut cluster = Cluster::prepare(settings);
    cluster.install_proxies();
    for node in NODE_IDS {
        cluster.set_sync_delay(node, Duration::ZERO);
    }

    cluster.start_all().await;
    wait_for_leaders(&cluster, |leaders| leaders == NODE_IDS).await;
    cluster
}

async fn wait_for_leaders(cluster: &Cluster, is_expected: impl Fn(&[u64]) -> bool) {
    wait_until("the expected nodes lead", TIMEOUT, async || {
        let leaders = Vec::from_iter(cluster.api.leaders(3).await.into_iter().flatten());
        leaders.len() == 3 && is_expected(&leaders)
    })
    .await;
}

async fn terms(cluster: &Cluster) -> Vec<u64> {
    cluster.api.shards(3).await.expect("node 3 responds").iter().map(|shard| shard.term).collect()
}

async fn assert_no_election(cluster: &Cluster) {
    let before = terms(cluster).await;
    let_time_pass(OBSERVATION_TIME).await;
    assert_eq!(terms(cluster).await, before);
}

/// Asserts that each of `nodes` gets a hold on each shard, without turning to another node.
async fn assert_sells(cluster: &Cluster, nodes: &[u64], name: &str) {
    for shard in 0..3 {
        let product = Product::on_shard(shard, name, 10);
        cluster.api.put_product(&product).await;
        for &node in nodes {
            let request =
                ReservationRequest::new(&product.id, format!("buyer-{node}"), &product.id).to_api_request();
            wait_until(&format!("node {node} sells on shard {shard}"), TIMEOUT, async || {
                cluster.api.client.send(node, &request).await.is_ok_and(|response| response.is_success())
            })
            .await;
        }
    }
}

async fn assert_status_says(cluster: &Cluster, expected: &str) {
    let status = cluster.run_cli(&[3], "cluster status").await;
    status.assert_success();
    assert!(status.stdout.contains(expected), "{}", status.stdout);
}

#[tokio::test]
async fn leader_with_hung_syncs_hands_over_says_why_and_resumes() {
    let mut cluster = start(ClusterSettings::light_load()).await;
    let delay_between_buyers = Duration::from_millis(100);
    let profile = LoadProfile { buyer_count: 2, delay_between_buyers, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::on_shard(0, "shoe", 100_000), profile).await;

    cluster.set_sync_delay(1, Duration::MAX);
    wait_for_leaders(&cluster, |leaders| !leaders.contains(&1)).await;
    assert_sells(&cluster, &NODE_IDS, "hat").await;

    cluster.node(1).wait_for_log("this node is degraded").await;
    assert_status_says(&cluster, "node 1 is degraded").await;
    assert_eq!(cluster.api.metric_sum(1, "flashsale_node_degraded", "").await, Some(1));
    wait_until_unready(&cluster, 1, "its log is waiting for the disk").await;
    assert!(cluster.api.try_fetch_json(1, &ApiRequest::get("/healthz")).await.is_some());
    let backup = format!("backup --out {}", cluster.file_path("backup").display());
    cluster.run_cli(&NODE_IDS, &backup).await.assert_success();

    cluster.set_sync_delay(1, Duration::ZERO);
    wait_for_leaders(&cluster, |leaders| leaders[0] == 1).await;
    cluster.wait_until_ready().await;
    load.wait_for_reserved_units(2).await;
    check_cluster_state(&cluster, &load.stop().await).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn restarted_node_with_slow_syncs_is_not_offered_leadership() {
    let mut cluster = start(ClusterSettings::with_exclusive_machine_use()).await;
    cluster.set_sync_delay(1, SLOW_SYNC);
    cluster.stop(1).await;
    cluster.start_and_wait(&[1]).await;

    wait_for_leaders(&cluster, |leaders| !leaders.contains(&1)).await;
    assert_no_election(&cluster).await;
    assert_sells(&cluster, &NODE_IDS, "hat").await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leaders_stay_and_can_be_replaced_if_every_disk_is_slow() {
    let mut cluster = start(ClusterSettings::with_exclusive_machine_use()).await;
    let terms_before = terms(&cluster).await;
    for node in NODE_IDS {
        cluster.set_sync_delay(node, SLOW_SYNC);
    }

    assert_sells(&cluster, &NODE_IDS, "hat").await;
    assert_status_says(&cluster, "node 2 is degraded").await;
    cluster.wait_until_ready().await;
    assert_eq!(terms(&cluster).await, terms_before);

    cluster.kill(&[1]);
    assert_sells(&cluster, &[2, 3], "cap").await;
    assert_no_election(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leaders_stay_and_can_be_replaced_with_a_round_trip_of_150_ms() {
    let mut cluster = start(ClusterSettings::with_exclusive_machine_use()).await;
    cluster.set_all_links(LinkState::Delayed(Duration::from_millis(75)));
    assert_no_election(&cluster).await;
    assert_sells(&cluster, &NODE_IDS, "hat").await;
    assert_status_says(&cluster, "warning: the round trip from node 1").await;

    cluster.kill(&[1]);
    assert_sells(&cluster, &[2, 3], "cap").await;
    cluster.start_and_wait(&[1]).await;
    wait_for_leaders(&cluster, |leaders| leaders == NODE_IDS).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leaderships_move_to_the_node_that_everyone_reaches() {
    let mut cluster = start(ClusterSettings::with_exclusive_machine_use()).await;
    cluster.set_links_between(1, 2, LinkState::Blackhole);
    wait_for_leaders(&cluster, |leaders| leaders == [3; 3]).await;
    cluster.wait_until_ready().await;
    assert_sells(&cluster, &NODE_IDS, "hat").await;
    assert_status_says(&cluster, "node 1 is not connected to node 2").await;
    let status = cluster.run_cli(&[1], "cluster status").await.stdout;
    assert!(status.contains("but node 3 is connected to it"), "{status}");

    // One direction is not enough.
    cluster.set_link(1, 2, LinkState::Healthy);
    assert_no_election(&cluster).await;

    cluster.set_all_links(LinkState::Healthy);
    wait_for_leaders(&cluster, |leaders| leaders == NODE_IDS).await;
}

#[tokio::test]
async fn others_take_over_from_a_leader_whose_links_drop_full_packets() {
    let cluster = start(ClusterSettings::light_load()).await;
    let product = Product::on_shard(0, "shoe", 10);
    cluster.api.put_product(&product).await;

    // The leader's own connections keep working, so its heartbeats prevent an election.
    cluster.set_link(2, 1, LinkState::DropsFullPackets);
    cluster.set_link(3, 1, LinkState::DropsFullPackets);
    let metadata: Value = (0..5).map(|key| (key.to_string(), "x".repeat(400))).collect();
    let sell_through = async |node: u64| {
        let request = ReservationRequest::new(&product.id, format!("buyer-{node}"), "key").to_api_request();
        let request = request.body(json!({ "quantity": 1, "metadata": metadata }));
        wait_until("a follower sells", time_limit(Duration::from_secs(10)), async || {
            cluster.api.client.send(node, &request).await.is_ok_and(|response| response.is_success())
        })
        .await;
    };
    tokio::join!(sell_through(2), sell_through(3));
    wait_for_leaders(&cluster, |leaders| !leaders.contains(&1)).await;

    cluster.set_all_links(LinkState::Healthy);
    wait_for_leaders(&cluster, |leaders| leaders[0] == 1).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn node_whose_links_keep_stalling_does_not_get_its_leadership_back() {
    let mut cluster = start(ClusterSettings::with_exclusive_machine_use()).await;
    // The stall is too short to close a connection, and the pause is long enough for a transfer.
    let stall_and_recover = async || {
        cluster.set_node_links(1, LinkState::Blackhole);
        let_time_pass(Duration::from_millis(1_200)).await;
        cluster.set_node_links(1, LinkState::Healthy);
        let_time_pass(Duration::from_secs(5)).await;
    };
    stall_and_recover().await;
    wait_for_leaders(&cluster, |leaders| !leaders.contains(&1)).await;

    let terms_before = terms(&cluster).await;
    stall_and_recover().await;
    stall_and_recover().await;
    assert_eq!(terms(&cluster).await, terms_before);
    assert_eq!(
        NODE_IDS.map(|node| cluster.node(node).count_in_log("on probation") > 0),
        [true, false, false]
    );

    wait_for_leaders(&cluster, |leaders| leaders == NODE_IDS).await;
}
