//! Kills under load in clusters of one and five nodes.

use std::time::Duration;

use cluster::invariants::check_all;
use cluster::{Cluster, Crowd, Manners, Product, Settings, Watcher};

const STOCK: u64 = 150;

#[tokio::test]
async fn five_nodes_keep_selling_after_two_leaders_are_killed() {
    let mut cluster = Cluster::start(Settings { nodes: 5, ..Settings::default() }).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    let mut killed = Vec::new();
    for _ in 0..2 {
        crowd.buys(40).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        killed.push(leader);
    }
    crowd.buys(STOCK).await;
    killed.into_iter().for_each(|node| cluster.start_node(node));
    cluster.ready().await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[]).await;
}

#[tokio::test]
async fn one_node_keeps_every_acknowledged_write_across_kills() {
    let mut cluster = Cluster::start(Settings { nodes: 1, ..Settings::small() }).await;
    let manners = Manners { buyers: 64, pause: Duration::from_millis(1), ..Manners::default() };
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), manners).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    for _ in 0..2 {
        crowd.buys(200).await;
        cluster.kill(&[1]);
        cluster.start_node(1);
        cluster.ready().await;
    }
    crowd.buys(1).await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[]).await;
}
