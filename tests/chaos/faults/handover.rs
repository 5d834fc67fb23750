//! Graceful shutdown of the leader under load: it transfers leadership, drains requests and exits with code
//! 0.

use std::time::{Duration, Instant};

use cluster::invariants::{back, check_all};
use cluster::{Cluster, Crowd, Manners, Product, Pulse, Settings, Watcher};

const STOCK: u64 = 400;
/// Shorter than the five-second request deadline, so the test fails if a request keeps waiting for the former
/// leader.
const STOPPED_WITHIN: Duration = Duration::from_secs(4);

#[tokio::test]
async fn a_leader_that_is_told_to_stop_loses_no_answer() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    let mut outages = Vec::new();
    for _ in 0..3 {
        crowd.buys(60).await;
        let leader = cluster.leader_of(&crowd.product()).await;
        let told = Instant::now();
        let (status, outage) = tokio::join!(cluster.stop(leader), back::look(&mut pulse, told));
        let stopped = told.elapsed();
        assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
        assert!(stopped < STOPPED_WITHIN, "shutdown took {stopped:?}; requests waited for the former leader");
        assert_eq!(
            cluster.node(leader).said("leadership transfer timed out"),
            0,
            "every leadership transfer completes"
        );
        outages.push(outage);
        cluster.start_node(leader);
        cluster.ready().await;
    }
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &outages).await;
}
