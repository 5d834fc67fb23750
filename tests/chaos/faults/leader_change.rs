//! While units are free, the attempts that wait through a change of leader get their holds.

use std::time::{Duration, Instant};

use cluster::{Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, wait_until};
use futures_util::future::join_all;

const TIMEOUT: Duration = Duration::from_secs(30);
/// A node that has stalled dates its next requests earlier, which must still be after the product's creation.
const PRODUCT_AGE_MIN: Duration = Duration::from_secs(3);

async fn attempts_succeed_through(fault: impl AsyncFnOnce(&mut Cluster, u64)) {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.set_env("FLASHSALE__LIMITS__REQUEST_TIMEOUT", "30s");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 1_000)).await;

    let created_at = Instant::now();
    wait_until("every node has had the product for a while", TIMEOUT, async || {
        let stocks = join_all(NODE_IDS.map(|node| cluster.api.fetch_stock(node, "shoe"))).await;
        stocks.iter().all(Option::is_some) && created_at.elapsed() > PRODUCT_AGE_MIN
    })
    .await;

    let leader = cluster.leader_of("shoe").await;
    let client = cluster.api.client.with_timeout(TIMEOUT);
    let attempts = (0..60).filter(|number| NODE_IDS[number % 3] != leader).map(async |number| {
        let request = ReservationRequest::new("shoe", format!("buyer-{number}"), "k").to_api_request();
        client.send(NODE_IDS[number % 3], &request).await.expect("an answer")
    });
    let ((), responses) = tokio::join!(fault(&mut cluster, leader), join_all(attempts));

    for response in responses {
        assert_eq!(response.status, 201, "{response:?}");
    }
}

#[tokio::test]
async fn attempts_succeed_through_a_kill() {
    attempts_succeed_through(async |cluster, leader| cluster.kill(&[leader])).await;
}

#[tokio::test]
async fn attempts_succeed_through_a_freeze() {
    attempts_succeed_through(async |cluster, leader| cluster.pause(leader)).await;
}
