//! Graceful shutdown as seen by load balancers and operators: readiness fails first, and the stop message is
//! logged last.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use cluster::{ApiRequest, Cluster, Settings, until};
use reqwest::Method;
use rustix::process::Signal;

const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Message logged when leadership is returned to a shard's preferred leader.
const TRANSFER_MESSAGE: &str = "transferring leadership to the preferred leader";
/// Shorter than the leadership transfer timeout.
const SHUTDOWN_TIME_MAX: Duration = Duration::from_millis(1_500);

#[tokio::test]
async fn node_fails_readiness_before_closing_and_logs_stop_last() {
    // Longer than the delay before leadership is returned to a healthy preferred leader.
    let limits = "drain_notice = \"4s\"\n";
    let mut cluster = Cluster::start(Settings { limits, ..Settings::exclusive() }).await;
    let client = cluster.api.client.clone();
    let address = cluster.ports.http(1);
    for (shard, node) in [(0, 1), (1, 2), (2, 3)] {
        cluster.leader_among(shard, &[node]).await;
    }
    let transfer_count = |cluster: &mut Cluster| {
        cluster.node(2).log_count(TRANSFER_MESSAGE) + cluster.node(3).log_count(TRANSFER_MESSAGE)
    };
    let before = transfer_count(&mut cluster);
    cluster.node(1).signal(Signal::TERM);
    let ready = ApiRequest::new(Method::GET, "/readyz");
    let is_unready = async || client.send(1, &ready).await.is_ok_and(|response| response.status == 503);
    until("node 1 reports not ready", WAIT_TIMEOUT, is_unready).await;
    assert!(TcpStream::connect(address).is_ok(), "connections are accepted during the drain notice");
    assert_eq!(cluster.node(1).log_count("node has stopped"), 0);
    let status = cluster.node(1).wait_for_exit().await;
    assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
    let last_line = cluster.node(1).log_tail(1);
    assert!(last_line.contains("node has stopped"), "{last_line}");
    assert_eq!(transfer_count(&mut cluster), before, "no leadership is transferred to a draining node");
}

#[tokio::test]
async fn last_node_stops_without_waiting_for_transfer() {
    let mut cluster = Cluster::start(Settings::exclusive()).await;
    let api = cluster.api.clone();
    cluster.kill(&[1, 2]);
    until("node 3 detects the loss of quorum", WAIT_TIMEOUT, async || !api.is_ready(3).await).await;
    let signalled_at = Instant::now();
    let status = cluster.stop(3).await;
    assert_eq!(status.code(), Some(0), "graceful shutdown failed: {status}");
    assert!(signalled_at.elapsed() < SHUTDOWN_TIME_MAX, "shutdown took {:?}", signalled_at.elapsed());
}
