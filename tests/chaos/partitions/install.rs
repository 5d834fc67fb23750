//! Kills a follower that is behind the purge point while it receives a snapshot.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::check_state;
use cluster::{BuyerLoad, Cluster, LinkState, LoadProfile, Product, Settings, ShardState, shard_of, until};

/// Number of entries that the log retains behind its snapshot.
const RETAINED_ENTRIES: u64 = node::Config::RETAINED_ENTRIES;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const KILLS: usize = 3;

#[tokio::test]
async fn follower_killed_during_snapshot_transfer_recovers() {
    let mut cluster = Cluster::start_with_proxies(Settings::small()).await;
    let profile =
        LoadProfile { buyers: 64, pause: Duration::ZERO, cancel_percent: 60, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 5_000), profile).await;
    load.wait_for_total_grants(20).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.others(leader)[0];
    let behind = shard_state(&cluster, leader).await.replica(follower).expect("replica is reachable");
    cluster.kill(&[follower]);
    until("the leader's snapshot is far ahead of the follower", WAIT_TIMEOUT, || async {
        let leader = shard_state(&cluster, leader).await.replica(leader);
        leader.is_some_and(|leader| leader.snapshot_index > behind.last_log_index + RETAINED_ENTRIES)
    })
    .await;
    let records = load.stop().await;
    until("the log is purged", WAIT_TIMEOUT, || ready(cluster.node(leader).log_count("purge log") > 0)).await;

    let snapshots = cluster.data_dir(follower).join("snapshots");
    let has_partial_snapshot = || {
        let files = std::fs::read_dir(&snapshots).expect("a directory");
        files.flatten().any(|file| file.file_name().to_string_lossy().ends_with("unfinished"))
    };
    // Each chunk waits for the previous one to be acknowledged, so the delay leaves time to kill the follower
    // mid-transfer.
    cluster.set_link(leader, follower, LinkState::Delayed(Duration::from_millis(80)));
    for _ in 0..KILLS {
        cluster.start_node(follower);
        until("the partial snapshot is removed", WAIT_TIMEOUT, || ready(!has_partial_snapshot())).await;
        until("a snapshot transfer has started", WAIT_TIMEOUT, || ready(has_partial_snapshot())).await;
        cluster.kill(&[follower]);
        assert!(has_partial_snapshot(), "the kill must interrupt the transfer");
    }
    cluster.set_link(leader, follower, LinkState::Healthy);
    cluster.start_node(follower);
    cluster.wait_until_ready().await;
    check_state(&cluster, &records).await;
    assert!(!has_partial_snapshot(), "the partial snapshot must be removed");
    let shard = shard_state(&cluster, leader).await;
    let (on_follower, on_leader) = (shard.replica(follower), shard.replica(leader));
    let (on_follower, on_leader) =
        (on_follower.expect("replica is reachable"), on_leader.expect("replica is reachable"));
    assert_eq!(on_follower.snapshot_index, on_leader.snapshot_index, "expected the leader's snapshot");
}

async fn shard_state(cluster: &Cluster, node: u64) -> ShardState {
    cluster.api.shard(node, shard_of("shoe")).await.expect("node responds")
}
