//! A killed follower catches up from the log, or from a snapshot if the entries it needs were purged.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::{check_all, recovery};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, Product, Settings, ShardState, StockSampler,
    shard_of, until,
};

const STOCK: u64 = 5_000;

#[tokio::test]
async fn killed_follower_catches_up_from_log() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    load.wait_for_total_grants(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.others(leader)[0];
    cluster.kill(&[follower]);
    let outage = recovery::measure(&mut probe, std::time::Instant::now()).await;
    load.wait_for_total_grants(200).await;
    cluster.start_node(follower);
    cluster.wait_until_ready().await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[outage]).await;
    let caught_up = shard_state(&cluster, leader).await.replica(follower).expect("replica is reachable");
    assert_eq!(caught_up.snapshot_index, 0, "expected no snapshot: {caught_up:?}");
}

#[tokio::test]
async fn follower_behind_purge_point_catches_up_from_snapshot() {
    let mut cluster = Cluster::start(Settings::small()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    // Maximize the command rate while keeping few holds.
    let profile =
        LoadProfile { buyers: 64, pause: Duration::ZERO, cancel_percent: 90, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    load.wait_for_total_grants(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.others(leader)[0];
    let behind = shard_state(&cluster, leader).await.replica(follower).expect("replica is reachable");
    cluster.kill(&[follower]);
    let outage = recovery::measure(&mut probe, std::time::Instant::now()).await;
    until("the leader's snapshot is far ahead of the follower", Duration::from_secs(60), || async {
        let leader = shard_state(&cluster, leader).await.replica(leader);
        leader.is_some_and(|leader| leader.snapshot_index > behind.last_log_index + RETAINED_ENTRIES)
    })
    .await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    // The purge may be delayed until a send to the follower fails.
    until("the log is purged", Duration::from_secs(10), || {
        ready(cluster.node(leader).log_count("purge log") > 0)
    })
    .await;
    let purged = shard_state(&cluster, leader).await.replica(leader).expect("replica is reachable");
    cluster.timeline.record(format!("behind: {behind:?}; purged: {purged:?}"));
    cluster.start_node(follower);
    cluster.wait_until_ready().await;
    check_all(&cluster, &records, &samples, STOCK, &[outage]).await;
    let shard = shard_state(&cluster, leader).await;
    let (caught_up, on_leader) = (shard.replica(follower), shard.replica(leader));
    let (caught_up, on_leader) =
        (caught_up.expect("replica is reachable"), on_leader.expect("replica is reachable"));
    assert!(on_leader.snapshot_index >= purged.snapshot_index, "{on_leader:?} after {purged:?}");
    // The leader may have sent a newer snapshot. A snapshot that the follower took itself would have a
    // different index.
    assert_eq!(
        caught_up.snapshot_index, on_leader.snapshot_index,
        "expected the leader's snapshot: {caught_up:?}"
    );
}

/// Number of entries that the log retains behind its snapshot.
const RETAINED_ENTRIES: u64 = 256;

async fn shard_state(cluster: &Cluster, node: u64) -> ShardState {
    cluster.api.shard(node, shard_of("shoe")).await.expect("node responds")
}
