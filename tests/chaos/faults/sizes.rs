//! Kills under load in clusters of one and five nodes.

use std::time::Duration;

use cluster::invariants::check_all;
use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler};

const STOCK: u64 = 150;

#[tokio::test]
async fn five_nodes_keep_selling_after_two_leaders_are_killed() {
    let mut cluster = Cluster::start(Settings { nodes: 5, ..Settings::default() }).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    let mut killed = Vec::new();
    for _ in 0..2 {
        load.wait_for_grants(40).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        killed.push(leader);
    }
    load.wait_for_grants(STOCK).await;
    killed.into_iter().for_each(|node| cluster.start_node(node));
    cluster.wait_until_ready().await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[]).await;
}

#[tokio::test]
async fn one_node_keeps_every_acknowledged_write_across_kills() {
    let mut cluster = Cluster::start(Settings { nodes: 1, ..Settings::small() }).await;
    let profile = LoadProfile { buyers: 64, pause: Duration::from_millis(1), ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    for _ in 0..2 {
        load.wait_for_grants(200).await;
        cluster.kill(&[1]);
        cluster.start_node(1);
        cluster.wait_until_ready().await;
    }
    load.wait_for_grants(1).await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[]).await;
}
