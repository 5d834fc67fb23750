//! Tests holds whose expiry time passes while their shard has no leader. They must expire neither early nor
//! late.

use std::time::{Duration, Instant};

use cluster::invariants::wait_until_caught_up;
use cluster::{
    ApiRequest, AvailabilityProbe, Cluster, ClusterSettings, LinkState, NODE_IDS, Product, if_short_run_else,
    let_time_pass,
};

use super::hold_polling::{assert_expire_on_time, poll_until_expired, reserve_for_buyers};

const HOLD_COUNT: u64 = 40;
/// Time between killing the leader and the first hold's expiry. It is too short for an election to finish.
const KILL_LEAD_TIME: Duration = Duration::from_millis(150);
/// How long all nodes stay down in the full outage test.
const DOWNTIME: Duration = Duration::from_millis(2_500);

#[tokio::test]
async fn holds_expire_on_time_across_failover() {
    let mut cluster = Cluster::start_with_proxies(ClusterSettings::default()).await;
    let hold_duration = Duration::from_secs(if_short_run_else(2, 4));
    let mut probe = AvailabilityProbe::start(&cluster).await;
    cluster
        .api
        .put_product(&Product::new("shoe", HOLD_COUNT).with_hold_seconds(hold_duration.as_secs()))
        .await;
    let holds = reserve_for_buyers(&cluster.api, NODE_IDS[0], "shoe", hold_duration, 0..HOLD_COUNT).await;
    let first_grant_at = holds.iter().map(|hold| hold.granted_at).min().expect("at least one hold");
    let leader = cluster.leader_of("shoe").await;
    let pollers = poll_until_expired(&cluster.api, holds);
    tokio::time::sleep_until((first_grant_at + hold_duration - KILL_LEAD_TIME).into()).await;
    // Blackhole the leader's links first. Otherwise the followers would see its connections close and elect a
    // new leader at once, before any hold is due to expire.
    cluster.set_node_links(leader, LinkState::Blackhole);
    cluster.kill(&[leader]);
    probe.assert_recovers(Instant::now()).await;
    let recovered_at = Instant::now();
    assert!(first_grant_at + hold_duration < recovered_at, "no hold was due during the outage");
    assert_expire_on_time(pollers, |_| Some(recovered_at)).await;
    cluster.set_node_links(leader, LinkState::Healthy);
    cluster.start_and_wait(&[leader]).await;
    assert_all_units_available(&cluster).await;
}

#[tokio::test]
async fn holds_expire_on_time_across_full_outage() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let hold_duration = Duration::from_secs(4);
    let mut probe = AvailabilityProbe::start(&cluster).await;
    cluster
        .api
        .put_product(&Product::new("shoe", HOLD_COUNT).with_hold_seconds(hold_duration.as_secs()))
        .await;
    let holds = reserve_for_buyers(&cluster.api, NODE_IDS[0], "shoe", hold_duration, 0..HOLD_COUNT).await;
    let pollers = poll_until_expired(&cluster.api, holds);
    let brief = Duration::from_secs(2);
    cluster.api.put_product(&Product::new("cap", 1).with_hold_seconds(brief.as_secs())).await;
    let overdue =
        reserve_for_buyers(&cluster.api, NODE_IDS[0], "cap", brief, HOLD_COUNT..HOLD_COUNT + 1).await;
    cluster.kill(&NODE_IDS);
    // Holds keep aging during the outage.
    let_time_pass(DOWNTIME).await;
    NODE_IDS.into_iter().for_each(|node| cluster.start_node(node));
    probe.assert_recovers(Instant::now()).await;
    let recovered_at = Instant::now();
    // The probe has written to every shard, so each shard's time has passed the outage.
    let read =
        ApiRequest::get(format!("/v1/reservations/{}", overdue[0].reservation)).buyer(&overdue[0].buyer);
    assert_eq!(cluster.api.call(NODE_IDS[0], &read).await.str_field("status"), "expired");
    assert_expire_on_time(pollers, |_| Some(recovered_at)).await;
    cluster.wait_until_ready().await;
    assert_all_units_available(&cluster).await;
}

/// Asserts that every node shows all units as available.
async fn assert_all_units_available(cluster: &Cluster) {
    wait_until_caught_up(cluster).await;
    for node in NODE_IDS {
        let stock = cluster.api.fetch_stock(node, "shoe").await.expect("node responds");
        assert_eq!([&stock["available"], &stock["held"], &stock["sold"]], [HOLD_COUNT, 0, 0], "node {node}");
    }
}
