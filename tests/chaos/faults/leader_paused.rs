//! Pauses the leader under load until it is replaced, then resumes it with stale state.

use std::time::{Duration, Instant};

use cluster::invariants::{Violations, check_all, grant_order, recovery};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler, shard_of, until,
};

const STOCK: u64 = 2_000;

#[tokio::test]
async fn paused_leader_sells_nothing_twice() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    // With a short timeout, buyers retry on other nodes during the pause. The old leader reads their original
    // requests when it resumes.
    let timeout = Duration::from_millis(700);
    let pause = Duration::from_millis(40);
    let profile = LoadProfile { timeout, pause, cancel_percent: 0, restock: false, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    let mut outages = Vec::new();
    for _ in 0..2 {
        load.wait_for_grants(50).await;
        outages.push(pause_leader(&mut cluster, &mut probe).await);
    }
    load.wait_for_total_grants(STOCK).await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    assert!(records.iter().any(|record| record.is_ambiguous), "no pause interrupted a request");
    check_all(&cluster, &records, &samples, STOCK, &outages).await;
    Violations::default().add(grant_order::violations(&records)).assert_none();
}

/// Pauses the leader until a new one is granting attempts, then resumes it. Returns the longer of the
/// recovery times after the pause and after the resume.
async fn pause_leader(cluster: &mut Cluster, probe: &mut AvailabilityProbe) -> Duration {
    let leader = cluster.leader_of("shoe").await;
    let others = cluster.others(leader);
    let term = cluster.api.shard(leader, shard_of("shoe")).await.expect("node responds").term;
    cluster.pause(leader);
    let paused_at = Instant::now();
    let successor = cluster.leader_among(shard_of("shoe"), &others).await;
    let pause_outage = recovery::measure(probe, paused_at).await;
    cluster.resume(leader);
    let resumed_at = Instant::now();
    let resume_outage = recovery::measure(probe, resumed_at).await;
    until("the old leader sees the new term", Duration::from_secs(10), || async {
        let shard = cluster.api.shard(leader, shard_of("shoe")).await;
        shard.is_some_and(|shard| shard.term > term && shard.leader.is_some())
    })
    .await;
    cluster.timeline.record(format!("{successor} replaced {leader}, which led term {term}"));
    pause_outage.max(resume_outage)
}
