//! Tests that a killed follower catches up after a restart. It uses the leader's log, or a snapshot if the
//! entries it needs were purged. It must also recover from a second kill during the snapshot transfer.

use std::future::ready;
use std::time::{Duration, Instant};

use cluster::invariants::{check_all_invariants, check_cluster_state};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LinkState, LoadProfile, Product, ReplicaState,
    ReservationAttempt, if_short_run_else, wait_until,
};

use super::lagging_leader::bulky_batch;

const INITIAL_STOCK: u64 = 5_000;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const INSTALLED: &str = "installed the leader's snapshot";

#[tokio::test]
async fn killed_follower_catches_up_from_log() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let load = BuyerLoad::start_with_stock_sampling(
        &cluster,
        Product::new("shoe", INITIAL_STOCK),
        LoadProfile::default(),
    )
    .await;
    load.wait_for_total_reserved_units(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.other_nodes(leader)[0];
    cluster.kill(&[follower]);
    availability_probe.assert_recovers(Instant::now()).await;
    load.wait_for_total_reserved_units(200).await;
    cluster.start_and_wait(&[follower]).await;
    load.stop_and_check(&cluster).await;
    let caught_up = replica_state(&cluster, leader, follower).await;
    assert_eq!(caught_up.snapshot_index, 0, "expected no snapshot: {caught_up:?}");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn follower_behind_purge_point_catches_up_from_snapshot() {
    let mut cluster = Cluster::start(ClusterSettings::with_small_log()).await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let profile = LoadProfile { buyer_count: 4, ..LoadProfile::default() };
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", INITIAL_STOCK), profile).await;
    load.wait_for_total_reserved_units(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.other_nodes(leader)[0];
    cluster.kill(&[follower]);
    availability_probe.assert_recovers(Instant::now()).await;
    let request_history = sell_until_purged(&mut cluster, load).await;
    cluster.start_and_wait(&[follower]).await;
    check_all_invariants(&cluster, &request_history).await;
    cluster.node(follower).wait_for_log(INSTALLED).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn follower_killed_during_snapshot_transfer_recovers() {
    let mut cluster = Cluster::start_with_proxies(ClusterSettings::with_small_log()).await;
    let profile = LoadProfile { buyer_count: 8, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", INITIAL_STOCK), profile).await;
    load.wait_for_total_reserved_units(20).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.other_nodes(leader)[0];
    cluster.kill(&[follower]);
    let request_history = sell_until_purged(&mut cluster, load).await;

    let snapshot_dir = cluster.data_dir(follower).join("snapshots");
    let has_partial_snapshot = || {
        let files = std::fs::read_dir(&snapshot_dir).expect("a directory");
        files.flatten().any(|file| file.file_name().to_string_lossy().ends_with("unfinished"))
    };
    // The leader sends a snapshot chunk only after the previous chunk is acknowledged. Delaying the link
    // therefore leaves time to kill the follower mid-transfer.
    cluster.set_link(leader, follower, LinkState::Delayed(Duration::from_millis(80)));
    for _ in 0..if_short_run_else(2, 3) {
        cluster.start_node(follower);
        wait_until("the partial snapshot is removed", WAIT_TIMEOUT, || ready(!has_partial_snapshot())).await;
        wait_until("a snapshot transfer has started", WAIT_TIMEOUT, || ready(has_partial_snapshot())).await;
        cluster.kill(&[follower]);
        assert!(has_partial_snapshot(), "the kill must interrupt the transfer");
    }
    cluster.set_link(leader, follower, LinkState::Healthy);
    cluster.start_and_wait(&[follower]).await;
    check_cluster_state(&cluster, &request_history).await;
    assert!(!has_partial_snapshot(), "the partial snapshot must be removed");
    cluster.node(follower).wait_for_log(INSTALLED).await;
}

#[tokio::test]
async fn follower_catches_up_over_a_link_that_needs_seconds_for_one_frame() {
    let settings = ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start_with_proxies(settings).await;
    cluster.api.put_product(&Product::new("hat", INITIAL_STOCK)).await;
    cluster.kill(&[3]);
    for number in 0..3 {
        assert!(cluster.api.call(1, &bulky_batch(number)).await.is_success());
    }
    let last_index = replica_state(&cluster, 1, 1).await.applied_index;

    cluster.set_node_links(3, LinkState::Throttled { bytes_per_second: 300_000 });
    cluster.start_node(3);
    wait_until("node 3 has caught up", WAIT_TIMEOUT, async || {
        let replica = cluster.api.shard(3, 0).await.and_then(|shard| shard.replica(3));
        replica.is_some_and(|replica| replica.applied_index >= last_index)
    })
    .await;
    assert_eq!(cluster.node(1).count_in_log("no data received"), 0, "the connection stays open");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn snapshot_crosses_a_slow_link_to_a_follower_that_the_quorum_needs() {
    let settings = ClusterSettings { shard_count: 1, ..ClusterSettings::with_small_log() };
    let mut cluster = Cluster::start_with_proxies(settings).await;
    cluster.api.put_product(&Product::new("hat", INITIAL_STOCK)).await;
    assert!(cluster.api.call(1, &bulky_batch(0)).await.is_success());
    let profile = LoadProfile { buyer_count: 4, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", INITIAL_STOCK), profile).await;
    cluster.kill(&[3]);
    sell_until_purged(&mut cluster, load).await;

    cluster.kill(&[2]);
    cluster.set_node_links(3, LinkState::Throttled { bytes_per_second: 100_000 });
    cluster.start_node(3);
    cluster.node(3).wait_for_log(INSTALLED).await;
}

/// Returns the state of the replica on `node`, as `leader` reports it.
async fn replica_state(cluster: &Cluster, leader: u64, node: u64) -> ReplicaState {
    cluster.shard_state(leader, "shoe").await.replica(node).expect("replica is reachable")
}

/// Runs the load until every running node has purged entries that the killed follower lacks. Any of them may
/// lead when the follower restarts.
async fn sell_until_purged(cluster: &mut Cluster, load: BuyerLoad) -> Vec<ReservationAttempt> {
    let leader = cluster.leader_of("shoe").await;
    // The follower's own index, read before the kill, would miss the entries that it received in between.
    let missing_index = replica_state(cluster, leader, leader).await.last_log_index + 1;
    let deadline = Instant::now() + WAIT_TIMEOUT;
    for node in cluster.running_nodes() {
        while cluster.node(node).purged_index() <= missing_index {
            assert!(Instant::now() < deadline, "node {node} has not purged entry {missing_index}");
            cluster.api.pad_log(leader, "shoe").await;
        }
    }
    load.stop().await
}
