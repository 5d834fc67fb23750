//! Graceful shutdown of the leader under load: it transfers leadership, drains requests and exits with code
//! 0.

use std::time::{Duration, Instant};

use cluster::invariants::{check_all, recovery};
use cluster::{AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler};

const STOCK: u64 = 400;
/// Shorter than the five-second request deadline, so the test fails if a request keeps waiting for the former
/// leader.
const SHUTDOWN_TIME_MAX: Duration = Duration::from_secs(4);

#[tokio::test]
async fn graceful_leader_shutdown_loses_no_response() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    let mut outages = Vec::new();
    for _ in 0..3 {
        load.wait_for_grants(60).await;
        let leader = cluster.leader_of(&load.product()).await;
        let signalled_at = Instant::now();
        let (status, outage) =
            tokio::join!(cluster.stop(leader), recovery::measure(&mut probe, signalled_at));
        let elapsed = signalled_at.elapsed();
        assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
        assert!(
            elapsed < SHUTDOWN_TIME_MAX,
            "shutdown took {elapsed:?}; requests waited for the former leader"
        );
        assert_eq!(
            cluster.node(leader).log_count("leadership transfer timed out"),
            0,
            "every leadership transfer completes"
        );
        outages.push(outage);
        cluster.start_node(leader);
        cluster.wait_until_ready().await;
    }
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &outages).await;
}
