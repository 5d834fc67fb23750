//! When the leader's process exits, a new leader is elected without waiting for the election timeout.

use std::time::{Duration, Instant};

use cluster::invariants::check_state;
use cluster::{BuyerLoad, Cluster, LoadProfile, NODES, Product, Settings};

/// Minimum election timeout, far longer than the test takes.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn killed_leader_is_replaced_before_election_timeout() {
    let mut cluster = Cluster::prepare(Settings::default());
    let setting = |name: &str, time: Duration| {
        (format!("FLASHSALE__CLUSTER__ELECTION_TIMEOUT_{name}"), format!("{}s", time.as_secs()))
    };
    for node in NODES {
        cluster
            .node(node)
            .add_env(vec![setting("MIN", ELECTION_TIMEOUT), setting("MAX", 2 * ELECTION_TIMEOUT)]);
    }
    cluster.start_all().await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 1_000), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    for _ in NODES {
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        let killed_at = Instant::now();
        load.wait_for_grants(20).await;
        assert!(killed_at.elapsed() < ELECTION_TIMEOUT, "failover waited for the election timeout");
        cluster.start_node(leader);
        cluster.wait_until_ready().await;
    }
    let records = load.stop().await;
    check_state(&cluster, &records).await;
}
