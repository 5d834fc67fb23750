//! Tests that a killed follower catches up after a restart. It uses the leader's log, or a snapshot if the
//! entries it needs were purged. It must also recover from a second kill during the snapshot transfer.

use std::future::ready;
use std::time::{Duration, Instant};

use cluster::invariants::{check_all_invariants, check_cluster_state};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LinkState, LoadProfile, Product, ReplicaState,
    ReservationAttempt, if_short_run_else, wait_until,
};

const INITIAL_STOCK: u64 = 5_000;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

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
async fn follower_behind_purge_point_catches_up_from_snapshot() {
    let mut cluster = Cluster::start(ClusterSettings::with_small_log()).await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let profile = LoadProfile { buyer_count: 4, ..LoadProfile::default() };
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", INITIAL_STOCK), profile).await;
    load.wait_for_total_reserved_units(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.other_nodes(leader)[0];
    let stale_replica = replica_state(&cluster, leader, follower).await;
    cluster.kill(&[follower]);
    availability_probe.assert_recovers(Instant::now()).await;
    let request_history = sell_until_purged(&mut cluster, load, leader, stale_replica).await;
    let leader_replica = replica_state(&cluster, leader, leader).await;
    cluster.timeline.record(format!("behind: {stale_replica:?}; purged: {leader_replica:?}"));
    cluster.start_and_wait(&[follower]).await;
    check_all_invariants(&cluster, &request_history).await;
    let installed_index = assert_has_leaders_snapshot(&cluster, leader, follower).await;
    assert!(
        installed_index >= leader_replica.snapshot_index,
        "snapshot {installed_index} after {leader_replica:?}"
    );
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
    let stale_replica = replica_state(&cluster, leader, follower).await;
    cluster.kill(&[follower]);
    let request_history = sell_until_purged(&mut cluster, load, leader, stale_replica).await;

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
    assert_has_leaders_snapshot(&cluster, leader, follower).await;
}

/// Returns the state of the replica on `node`, as `leader` reports it.
async fn replica_state(cluster: &Cluster, leader: u64, node: u64) -> ReplicaState {
    cluster.shard_state(leader, "shoe").await.replica(node).expect("replica is reachable")
}

/// Runs the load until `leader` has purged entries that `stale_replica` lacks.
async fn sell_until_purged(
    cluster: &mut Cluster,
    load: BuyerLoad,
    leader: u64,
    stale_replica: ReplicaState,
) -> Vec<ReservationAttempt> {
    let snapshot_index_min = stale_replica.last_log_index + node::Config::DEFAULT_RETAINED_ENTRY_COUNT;
    wait_until("the leader's snapshot is far ahead of the follower", WAIT_TIMEOUT, || async {
        for _ in 0..10 {
            cluster.api.pad_log(leader, "shoe").await;
        }
        let shard = cluster.shard_state(leader, "shoe").await;
        shard.replica(leader).is_some_and(|leader| leader.snapshot_index > snapshot_index_min)
    })
    .await;
    let request_history = load.stop().await;
    // A snapshot does not prove that the log is purged: the leader may postpone the purge until a send to the
    // dead follower fails.
    cluster.node(leader).wait_for_log("purge log").await;
    request_history
}

/// Asserts that the follower has the leader's newest snapshot, and returns its index. A snapshot that the
/// follower took itself would have a different index.
async fn assert_has_leaders_snapshot(cluster: &Cluster, leader: u64, follower: u64) -> u64 {
    let shard = cluster.shard_state(leader, "shoe").await;
    let index = |node| shard.replica(node).expect("replica is reachable").snapshot_index;
    assert_eq!(index(follower), index(leader), "expected the leader's snapshot: {shard:?}");
    index(leader)
}
