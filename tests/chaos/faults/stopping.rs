//! Graceful shutdown as seen by load balancers and operators: readiness fails first, and the stop message is
//! logged last.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use reqwest::Method;
use rustix::process::Signal;

use cluster::{Cluster, Errand, Settings, until};

const SEEN_WITHIN: Duration = Duration::from_secs(2);
/// Message logged when leadership is returned to a shard's preferred leader.
const HANDS: &str = "transferring leadership to the preferred leader";
/// Shorter than the leadership transfer timeout.
const AT_ONCE: Duration = Duration::from_millis(1_500);

#[tokio::test]
async fn a_node_gives_notice_before_it_closes_and_says_last_that_it_has_stopped() {
    // Longer than the delay before leadership is returned to a healthy preferred leader.
    let limits = "drain_notice = \"4s\"\n";
    let mut cluster = Cluster::start(Settings { limits, ..Settings::alone() }).await;
    let door = cluster.api.door.clone();
    let address = cluster.ports.http(1);
    for (shard, node) in [(0, 1), (1, 2), (2, 3)] {
        cluster.leader_within(shard, &[node]).await;
    }
    let handed = |cluster: &mut Cluster| cluster.node(2).said(HANDS) + cluster.node(3).said(HANDS);
    let before = handed(&mut cluster);
    cluster.node(1).signal(Signal::TERM);
    let ready = Errand::new(Method::GET, "/readyz");
    let is_unready = async || door.send(1, &ready).await.is_ok_and(|answer| answer.status == 503);
    until("node 1 reports not ready", SEEN_WITHIN, is_unready).await;
    assert!(TcpStream::connect(address).is_ok(), "connections are accepted during the drain notice");
    assert_eq!(cluster.node(1).said("node has stopped"), 0);
    let status = cluster.node(1).ended().await;
    assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
    let last = cluster.node(1).last_words(1);
    assert!(last.contains("node has stopped"), "{last}");
    assert_eq!(handed(&mut cluster), before, "no leadership is transferred to a draining node");
}

#[tokio::test]
async fn the_last_node_waits_for_nobody_to_take_its_shards_over() {
    let mut cluster = Cluster::start(Settings::alone()).await;
    let api = cluster.api.clone();
    cluster.kill(&[1, 2]);
    until("node 3 detects the loss of quorum", SEEN_WITHIN, async || !api.is_ready(3).await).await;
    let told = Instant::now();
    let status = cluster.stop(3).await;
    assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
    assert!(told.elapsed() < AT_ONCE, "shutdown took {:?}", told.elapsed());
}
