//! Holds that are due while their shard has no leader expire neither early nor late.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::invariants::hold_expiry::violations;
use cluster::invariants::{Violations, recovery, wait_until_caught_up};
use cluster::{AvailabilityProbe, Cluster, LinkState, NODES, Product, Settings, until};

use super::holds::{poll_until_expired, reserve_all};

const HOLD_DURATION: Duration = Duration::from_secs(4);
const HOLDS: u64 = 40;
/// Time between the kill and the first expiry. Too short for an election.
const KILL_LEAD_TIME: Duration = Duration::from_millis(150);
/// Duration of the full outage.
const DOWNTIME: Duration = Duration::from_millis(2_500);

#[tokio::test]
async fn holds_expire_on_time_across_failover() {
    let mut cluster = Cluster::start_with_proxies(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    cluster.api.put_product(&Product::new("shoe", HOLDS).with_hold_seconds(HOLD_DURATION.as_secs())).await;
    let holds = reserve_all(&cluster.api, NODES[0], "shoe", HOLD_DURATION, 0..HOLDS).await;
    let first_grant = holds.iter().map(|hold| hold.granted_at).min().expect("at least one hold");
    let leader = cluster.leader_of("shoe").await;
    let pollers: Vec<_> =
        holds.into_iter().map(|hold| tokio::spawn(poll_until_expired(cluster.api.clone(), hold))).collect();
    until("the first hold is about to expire", HOLD_DURATION, || {
        std::future::ready(first_grant.elapsed() >= HOLD_DURATION - KILL_LEAD_TIME)
    })
    .await;
    // Blackhole the links first. Otherwise closed connections would trigger fast failover, and no hold would
    // be due during the outage.
    cluster.set_node_links(leader, LinkState::Blackhole);
    cluster.kill(&[leader]);
    let killed_at = Instant::now();
    let outage = recovery::measure(&mut probe, killed_at).await;
    let mut observations = Vec::new();
    for observation in pollers {
        let mut observation = observation.await.expect("poll task does not panic");
        observation.recovered_at = Some(killed_at + outage);
        observations.push(observation);
    }
    assert!(
        observations.iter().any(|observation| observation.granted_at + HOLD_DURATION < killed_at + outage),
        "no hold was due during the outage"
    );
    cluster.timeline.record(format!("recovered after {outage:?}"));
    Violations::default().add(violations(&observations)).add(recovery::violations(&[outage])).assert_none();
    cluster.set_node_links(leader, LinkState::Healthy);
    cluster.start_node(leader);
    cluster.wait_until_ready().await;
    assert_all_released(&cluster).await;
}

#[tokio::test]
async fn holds_expire_on_time_across_full_outage() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    cluster.api.put_product(&Product::new("shoe", HOLDS).with_hold_seconds(HOLD_DURATION.as_secs())).await;
    let holds = reserve_all(&cluster.api, NODES[0], "shoe", HOLD_DURATION, 0..HOLDS).await;
    let pollers: Vec<_> =
        holds.into_iter().map(|hold| tokio::spawn(poll_until_expired(cluster.api.clone(), hold))).collect();
    cluster.kill(&NODES);
    // This sleep sets the length of the outage, during which holds keep aging.
    tokio::time::sleep(DOWNTIME).await;
    NODES.into_iter().for_each(|node| cluster.start_node(node));
    let healed_at = Instant::now();
    let outage = recovery::measure(&mut probe, healed_at).await;
    let mut observations = Vec::new();
    for observation in pollers {
        let mut observation = observation.await.expect("poll task does not panic");
        observation.recovered_at = Some(healed_at + outage);
        observations.push(observation);
    }
    Violations::default().add(violations(&observations)).add(recovery::violations(&[outage])).assert_none();
    cluster.wait_until_ready().await;
    assert_all_released(&cluster).await;
}

/// Asserts that every node shows all units as available.
async fn assert_all_released(cluster: &Cluster) {
    wait_until_caught_up(cluster).await;
    let mut units_by_node = BTreeMap::new();
    for node in NODES {
        let stock = cluster.api.stock(node, "shoe").await.expect("node responds");
        units_by_node
            .insert(node, (stock["available"].as_u64(), stock["held"].as_u64(), stock["sold"].as_u64()));
    }
    assert!(
        units_by_node.values().all(|units| *units == (Some(HOLDS), Some(0), Some(0))),
        "{units_by_node:?}"
    );
}
