//! Kills all three nodes at once and restarts them.

use std::time::{Duration, Instant};

use cluster::invariants::{check_all, recovery};
use cluster::{AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, NODES, Product, Settings, StockSampler};

const STOCK: u64 = 150;

#[tokio::test]
async fn acknowledged_writes_survive_killing_all_nodes() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    // High concurrency keeps many requests in flight at the time of the kill.
    let profile = LoadProfile { buyers: 64, pause: Duration::from_millis(1), ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    let mut outages = Vec::new();
    for _ in 0..2 {
        load.wait_for_grants(300).await;
        cluster.kill(&NODES);
        let healed_at = Instant::now();
        NODES.into_iter().for_each(|node| cluster.start_node(node));
        outages.push(recovery::measure(&mut probe, healed_at).await);
        cluster.wait_until_ready().await;
    }
    load.wait_for_grants(1).await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    assert!(records.iter().any(|record| record.is_ambiguous), "no kill interrupted a request");
    check_all(&cluster, &records, &samples, STOCK, &outages).await;
}
