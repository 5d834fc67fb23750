//! Holds that are due while their shard has no leader expire neither early nor late.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::holds::{hold_all, watch};
use cluster::invariants::punctual::violations;
use cluster::invariants::{Verdict, back, caught_up};
use cluster::{Cluster, NODES, Product, Pulse, Settings, Weather, until};

const HOLD: Duration = Duration::from_secs(4);
const HOLDS: u64 = 40;
/// Time between the kill and the first expiry. Too short for an election.
const BEFORE: Duration = Duration::from_millis(150);
/// Duration of the full outage.
const DOWN: Duration = Duration::from_millis(2_500);

#[tokio::test]
async fn holds_end_in_time_across_a_failover() {
    let mut cluster = Cluster::wired(Settings::default()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    cluster.api.put(&Product::new("shoe", HOLDS).holding(HOLD.as_secs())).await;
    let holds = hold_all(&cluster.api, NODES[0], "shoe", HOLD, 0..HOLDS).await;
    let first = holds.iter().map(|hold| hold.granted).min().expect("at least one hold");
    let leader = cluster.leader_of("shoe").await;
    let watching: Vec<_> =
        holds.into_iter().map(|hold| tokio::spawn(watch(cluster.api.clone(), hold))).collect();
    until("the first hold is about to expire", HOLD, || std::future::ready(first.elapsed() >= HOLD - BEFORE))
        .await;
    // Blackhole the links first. Otherwise closed connections would trigger fast failover, and no hold would
    // be due during the outage.
    cluster.weather_around(leader, Weather::Silent);
    cluster.kill(&[leader]);
    let killed = Instant::now();
    let outage = back::look(&mut pulse, killed).await;
    let mut endings = Vec::new();
    for ending in watching {
        let mut ending = ending.await.expect("poll task does not panic");
        ending.back = Some(killed + outage);
        endings.push(ending);
    }
    assert!(
        endings.iter().any(|ending| ending.granted + HOLD < killed + outage),
        "no hold was due during the outage"
    );
    cluster.story.tell(format!("recovered after {outage:?}"));
    Verdict::default().add(violations(&endings)).add(back::violations(&[outage])).holds();
    cluster.weather_around(leader, Weather::Fair);
    cluster.start_node(leader);
    cluster.ready().await;
    all_came_back(&cluster).await;
}

#[tokio::test]
async fn holds_end_in_time_although_all_nodes_were_down() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    cluster.api.put(&Product::new("shoe", HOLDS).holding(HOLD.as_secs())).await;
    let holds = hold_all(&cluster.api, NODES[0], "shoe", HOLD, 0..HOLDS).await;
    let watching: Vec<_> =
        holds.into_iter().map(|hold| tokio::spawn(watch(cluster.api.clone(), hold))).collect();
    cluster.kill(&NODES);
    // This sleep sets the length of the outage, during which holds keep aging.
    tokio::time::sleep(DOWN).await;
    NODES.into_iter().for_each(|node| cluster.start_node(node));
    let healed = Instant::now();
    let outage = back::look(&mut pulse, healed).await;
    let mut endings = Vec::new();
    for ending in watching {
        let mut ending = ending.await.expect("poll task does not panic");
        ending.back = Some(healed + outage);
        endings.push(ending);
    }
    Verdict::default().add(violations(&endings)).add(back::violations(&[outage])).holds();
    cluster.ready().await;
    all_came_back(&cluster).await;
}

/// Asserts that every node shows all units as available.
async fn all_came_back(cluster: &Cluster) {
    caught_up(cluster).await;
    let mut seen = BTreeMap::new();
    for node in NODES {
        let stock = cluster.api.stock(node, "shoe").await.expect("node responds");
        seen.insert(node, (stock["available"].as_u64(), stock["held"].as_u64(), stock["sold"].as_u64()));
    }
    assert!(seen.values().all(|units| *units == (Some(HOLDS), Some(0), Some(0))), "{seen:?}");
}
