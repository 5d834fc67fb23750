//! Pauses the Raft leader's process under load until another node leads, then resumes the old leader.

use std::time::{Duration, Instant};

use cluster::invariants::grant_order;
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, assert_no_violations,
    count_unknown_outcomes, is_full_test_run, shard_of, wait_until,
};

const STOCK: u64 = 2_000;

#[tokio::test]
async fn paused_leader_sells_nothing_twice() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    // With a short timeout, buyers retry on other nodes during the pause. The old leader reads their original
    // requests when it resumes.
    let request_timeout = Duration::from_millis(700);
    let delay_between_buyers = Duration::from_millis(40);
    let profile = LoadProfile {
        request_timeout,
        delay_between_buyers,
        cancel_percent: 0,
        replaces_sold_out_product: false,
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), profile).await;
    for _ in 0..2 {
        load.wait_for_reserved_units(50).await;
        pause_and_resume_leader(&mut cluster, &mut probe).await;
        if !is_full_test_run() && load.had_unknown_outcome() {
            break;
        }
    }
    load.disable_delay_between_buyers();
    load.wait_for_total_reserved_units(STOCK).await;
    let reservation_attempts = load.stop_and_check(&cluster).await;
    assert!(count_unknown_outcomes(&reservation_attempts) > 0, "no pause interrupted a request");
    assert_no_violations(&grant_order::violations(&reservation_attempts));
}

/// Pauses the leader until a new leader grants reservations, then resumes it. Asserts that the cluster
/// becomes available within the probe's time limit, both after the pause and after the resume.
async fn pause_and_resume_leader(cluster: &mut Cluster, probe: &mut AvailabilityProbe) {
    let leader = cluster.leader_of("shoe").await;
    let others = cluster.other_nodes(leader);
    let term = cluster.shard_state(leader, "shoe").await.term;
    cluster.pause(leader);
    let paused_at = Instant::now();
    let successor = cluster.leader_among(shard_of("shoe"), &others).await;
    probe.assert_recovers(paused_at).await;
    cluster.resume(leader);
    probe.assert_recovers(Instant::now()).await;
    wait_until("the old leader sees the new term", Duration::from_secs(10), || async {
        let shard = cluster.api.shard(leader, shard_of("shoe")).await;
        shard.is_some_and(|shard| shard.term > term && shard.leader.is_some())
    })
    .await;
    cluster.timeline.record(format!("{successor} replaced {leader}, which led term {term}"));
}
