//! Pauses the leader under load until it is replaced, then resumes it with stale state.

use std::time::{Duration, Instant};

use cluster::invariants::{Verdict, back, check_all, in_order};
use cluster::{Cluster, Crowd, Manners, Product, Pulse, Settings, Watcher, shard_of, until};

const STOCK: u64 = 2_000;

#[tokio::test]
async fn a_leader_that_hung_sells_nothing_twice() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    // With a short timeout, buyers retry on other nodes during the pause. The old leader reads their original
    // requests when it resumes.
    let patience = Duration::from_millis(700);
    let pause = Duration::from_millis(40);
    let manners = Manners { patience, pause, cancel_percent: 0, restocked: false, ..Manners::default() };
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), manners).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    let mut outages = Vec::new();
    for _ in 0..2 {
        crowd.buys(50).await;
        outages.push(hang(&mut cluster, &mut pulse).await);
    }
    crowd.reaches(STOCK).await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    assert!(deals.iter().any(|deal| deal.unsure), "no pause interrupted a request");
    check_all(&cluster, &deals, &samples, STOCK, &outages).await;
    Verdict::default().add(in_order::violations(&deals)).holds();
}

/// Pauses the leader until a new one is granting attempts, then resumes it. Returns the longer of the
/// recovery times after the pause and after the resume.
async fn hang(cluster: &mut Cluster, pulse: &mut Pulse) -> Duration {
    let leader = cluster.leader_of("shoe").await;
    let others = cluster.others(leader);
    let term = cluster.api.shard(leader, shard_of("shoe")).await.expect("node responds").term;
    cluster.pause(leader);
    let paused = Instant::now();
    let successor = cluster.leader_within(shard_of("shoe"), &others).await;
    let away = back::look(pulse, paused).await;
    cluster.resume(leader);
    let resumed = Instant::now();
    let back = back::look(pulse, resumed).await;
    until("the old leader sees the new term", Duration::from_secs(10), || async {
        let shard = cluster.api.shard(leader, shard_of("shoe")).await;
        shard.is_some_and(|shard| shard.term > term && shard.leader.is_some())
    })
    .await;
    cluster.story.tell(format!("{successor} replaced {leader}, which led term {term}"));
    away.max(back)
}
