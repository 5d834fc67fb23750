//! A killed follower catches up from the log, or from a snapshot if the entries it needs were purged.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::{back, check_all};
use cluster::{Cluster, Crowd, Manners, Product, Pulse, Settings, ShardState, Watcher, shard_of, until};

const STOCK: u64 = 5_000;

#[tokio::test]
async fn a_killed_follower_catches_up_by_the_log() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    crowd.reaches(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.others(leader)[0];
    cluster.kill(&[follower]);
    let outage = back::look(&mut pulse, std::time::Instant::now()).await;
    crowd.reaches(200).await;
    cluster.start_node(follower);
    cluster.ready().await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[outage]).await;
    let caught_up = shoe(&cluster, leader).await.replica(follower).expect("replica is reachable");
    assert_eq!(caught_up.snapshot_index, 0, "expected no snapshot: {caught_up:?}");
}

#[tokio::test]
async fn a_follower_behind_the_purge_point_catches_up_by_a_snapshot() {
    let mut cluster = Cluster::start(Settings::small()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    // Maximize the command rate while keeping few holds.
    let manners = Manners { buyers: 64, pause: Duration::ZERO, cancel_percent: 90, ..Manners::default() };
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), manners).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    crowd.reaches(50).await;
    let leader = cluster.leader_of("shoe").await;
    let follower = cluster.others(leader)[0];
    let behind = shoe(&cluster, leader).await.replica(follower).expect("replica is reachable");
    cluster.kill(&[follower]);
    let outage = back::look(&mut pulse, std::time::Instant::now()).await;
    until("the leader's snapshot is far ahead of the follower", Duration::from_secs(60), || async {
        let leader = shoe(&cluster, leader).await.replica(leader);
        leader.is_some_and(|leader| leader.snapshot_index > behind.last_log_index + KEPT)
    })
    .await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    // The purge may be delayed until a send to the follower fails.
    until("the log is purged", Duration::from_secs(10), || ready(cluster.node(leader).said("purge log") > 0))
        .await;
    let purged = shoe(&cluster, leader).await.replica(leader).expect("replica is reachable");
    cluster.story.tell(format!("behind: {behind:?}; purged: {purged:?}"));
    cluster.start_node(follower);
    cluster.ready().await;
    check_all(&cluster, &deals, &samples, STOCK, &[outage]).await;
    let shard = shoe(&cluster, leader).await;
    let (caught_up, sent) = (shard.replica(follower), shard.replica(leader));
    let (caught_up, sent) = (caught_up.expect("replica is reachable"), sent.expect("replica is reachable"));
    assert!(sent.snapshot_index >= purged.snapshot_index, "{sent:?} after {purged:?}");
    // The leader may have sent a newer snapshot. A snapshot that the follower took itself would have a
    // different index.
    assert_eq!(
        caught_up.snapshot_index, sent.snapshot_index,
        "expected the leader's snapshot: {caught_up:?}"
    );
}

/// Number of entries that the log retains behind its snapshot.
const KEPT: u64 = 256;

async fn shoe(cluster: &Cluster, node: u64) -> ShardState {
    cluster.api.shard(node, shard_of("shoe")).await.expect("node responds")
}
