//! Repeatedly kills the leader during one sale.

use std::time::Instant;

use cluster::invariants::{Violations, check_all, grant_order, recovery};
use cluster::{AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler};

const STOCK: u64 = 2_000;
const KILLS: usize = 4;

#[tokio::test]
async fn sale_survives_repeated_leader_kills() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    // No cancellations, so a sold-out product stays sold out.
    let profile = LoadProfile { cancel_percent: 0, restock: false, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    let mut outages = Vec::new();
    for _ in 0..KILLS {
        load.wait_for_grants(50).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        let killed_at = Instant::now();
        outages.push(recovery::measure(&mut probe, killed_at).await);
        load.wait_for_grants(1).await;
        cluster.start_node(leader);
        cluster.wait_until_ready().await;
    }
    load.wait_for_total_grants(STOCK).await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &outages).await;
    let granted = records.iter().filter(|record| record.reservation().is_some()).count();
    assert_eq!(granted as u64, STOCK, "grants must equal the stock");
    Violations::default().add(grant_order::violations(&records)).assert_none();
}
