//! Kills the leader or all nodes under load, in clusters of one, three and five nodes.

use std::time::{Duration, Instant};

use cluster::invariants::{check_cluster_state, grant_order};
use cluster::{
    AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS, Product,
    assert_no_violations, count_granted, count_unknown_outcomes, if_short_run_else, is_full_test_run,
};

/// Units per product, in the tests whose load creates a new product whenever one sells out.
const UNITS_PER_PRODUCT: u64 = 150;
/// An election timeout so long that a test can tell whether a failover waited for it.
const LONG_ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a load profile that keeps many requests in flight at the time of a kill.
fn high_concurrency_profile() -> LoadProfile {
    LoadProfile { buyer_count: 64, delay_between_buyers: Duration::from_millis(1), ..LoadProfile::default() }
}

#[tokio::test]
async fn acknowledged_writes_survive_killing_all_nodes() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let load = BuyerLoad::start_with_stock_sampling(
        &cluster,
        Product::new("shoe", UNITS_PER_PRODUCT),
        high_concurrency_profile(),
    )
    .await;
    for _ in 0..2 {
        load.wait_for_reserved_units(300).await;
        cluster.kill(&NODE_IDS);
        let restarted_at = Instant::now();
        NODE_IDS.into_iter().for_each(|node| cluster.start_node(node));
        probe.assert_recovers(restarted_at).await;
        cluster.wait_until_ready().await;
        if !is_full_test_run() && load.had_unknown_outcome() {
            break;
        }
    }
    load.wait_for_reserved_units(1).await;
    let reservation_attempts = load.stop_and_check(&cluster).await;
    assert!(count_unknown_outcomes(&reservation_attempts) > 0, "no kill interrupted a request");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn sale_survives_repeated_leader_kills() {
    // The stock must last until the last kill.
    let (kill_count, stock) = if_short_run_else((2, 1_100), (4, 2_000));
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    // No cancellations, so a sold-out product stays sold out.
    let profile =
        LoadProfile { cancel_percent: 0, replaces_sold_out_product: false, ..LoadProfile::default() };
    let load = BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", stock), profile).await;
    for _ in 0..kill_count {
        load.wait_for_reserved_units(50).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        probe.assert_recovers(Instant::now()).await;
        load.wait_for_reserved_units(1).await;
        cluster.start_and_wait(&[leader]).await;
    }
    load.disable_delay_between_buyers();
    load.wait_for_total_reserved_units(stock).await;
    let reservation_attempts = load.stop_and_check(&cluster).await;
    assert_eq!(count_granted(&reservation_attempts), stock, "grants must equal the stock");
    assert_no_violations(&grant_order::violations(&reservation_attempts));
}

#[tokio::test]
async fn killed_leader_is_replaced_before_election_timeout() {
    let mut cluster = Cluster::prepare(ClusterSettings::default());
    for (name, timeout) in [("MIN", LONG_ELECTION_TIMEOUT), ("MAX", 2 * LONG_ELECTION_TIMEOUT)] {
        let variable = format!("FLASHSALE__CLUSTER__ELECTION_TIMEOUT_{name}");
        cluster.set_env(&variable, &format!("{}s", timeout.as_secs()));
    }
    cluster.start_all().await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 1_000), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    for _ in NODE_IDS {
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        let killed_at = Instant::now();
        load.wait_for_reserved_units(20).await;
        assert!(killed_at.elapsed() < LONG_ELECTION_TIMEOUT, "failover waited for the election timeout");
        cluster.start_and_wait(&[leader]).await;
    }
    check_cluster_state(&cluster, &load.stop().await).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn five_nodes_keep_selling_after_two_leaders_are_killed() {
    let mut cluster =
        Cluster::start(ClusterSettings { storage_node_count: 5, ..ClusterSettings::default() }).await;
    let load = BuyerLoad::start_with_stock_sampling(
        &cluster,
        Product::new("shoe", UNITS_PER_PRODUCT),
        LoadProfile::default(),
    )
    .await;
    let mut killed_nodes = Vec::new();
    for _ in 0..2 {
        load.wait_for_reserved_units(40).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        killed_nodes.push(leader);
    }
    load.wait_for_reserved_units(UNITS_PER_PRODUCT).await;
    cluster.start_and_wait(&killed_nodes).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn one_node_keeps_every_acknowledged_write_across_kills() {
    let mut cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::with_small_log() }).await;
    let load = BuyerLoad::start_with_stock_sampling(
        &cluster,
        Product::new("shoe", UNITS_PER_PRODUCT),
        high_concurrency_profile(),
    )
    .await;
    for _ in 0..2 {
        load.wait_for_reserved_units(200).await;
        cluster.kill(&[1]);
        cluster.start_and_wait(&[1]).await;
    }
    load.wait_for_reserved_units(1).await;
    load.stop_and_check(&cluster).await;
}
