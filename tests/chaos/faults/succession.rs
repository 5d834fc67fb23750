//! When the leader's process exits, a new leader is elected without waiting for the election timeout.

use std::time::{Duration, Instant};

use cluster::invariants::check_books;
use cluster::{Cluster, Crowd, Manners, NODES, Product, Settings};

/// Minimum election timeout, far longer than the test takes.
const SILENCE: Duration = Duration::from_secs(30);

#[tokio::test]
async fn whoever_kills_a_leader_meets_the_next_before_an_election_is_due() {
    let mut cluster = Cluster::prepare(Settings::default());
    let setting = |name: &str, time: Duration| {
        (format!("FLASHSALE__CLUSTER__ELECTION_TIMEOUT_{name}"), format!("{}s", time.as_secs()))
    };
    for node in NODES {
        cluster.node(node).told(vec![setting("MIN", SILENCE), setting("MAX", 2 * SILENCE)]);
    }
    cluster.begin().await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", 1_000), Manners::default()).await;
    crowd.buys(20).await;
    for _ in NODES {
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        let killed = Instant::now();
        crowd.buys(20).await;
        assert!(killed.elapsed() < SILENCE, "failover waited for the election timeout");
        cluster.start_node(leader);
        cluster.ready().await;
    }
    let deals = crowd.leave().await;
    check_books(&cluster, &deals).await;
}
