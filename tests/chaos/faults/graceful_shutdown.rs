//! Tests graceful shutdown. A node first fails its readiness check, then transfers leadership and finishes
//! its requests, and finally logs that it has stopped.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use cluster::{
    ApiRequest, AvailabilityProbe, BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product,
    if_short_run_else, time_limit, wait_until,
};
use rustix::process::Signal;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Message that a leader logs when it hands a shard back to the node that normally leads it.
const LEADERSHIP_TRANSFER_MESSAGE: &str = "transferring leadership to the preferred leader";
const TRANSFER_TIMEOUT_MESSAGE: &str = "leadership transfer timed out";
/// Time allowed for a leader to stop and for the cluster to recover. It is shorter than the five-second
/// request deadline, so a timed run fails if a request keeps waiting for the former leader.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(4);

#[tokio::test]
async fn node_fails_readiness_before_closing_and_logs_stop_last() {
    // After SIGTERM, the node gives up leadership but keeps serving for `drain_notice`. The other nodes must
    // not hand leadership back to it. Four seconds is long enough for that mistake to show.
    let limits_toml = "drain_notice = \"4s\"\n";
    let mut cluster =
        Cluster::start(ClusterSettings { limits_toml, ..ClusterSettings::with_exclusive_machine_use() })
            .await;
    let client = cluster.api.client.clone();
    let address = cluster.ports.http_address(1);
    for (shard, node) in [(0, 1), (1, 2), (2, 3)] {
        cluster.leader_among(shard, &[node]).await;
    }
    let transfer_count = |cluster: &mut Cluster| {
        cluster.node(2).count_in_log(LEADERSHIP_TRANSFER_MESSAGE)
            + cluster.node(3).count_in_log(LEADERSHIP_TRANSFER_MESSAGE)
    };
    let transfers_before = transfer_count(&mut cluster);
    cluster.node(1).signal(Signal::TERM);
    let ready_request = ApiRequest::get("/readyz");
    let is_unready =
        async || client.send(1, &ready_request).await.is_ok_and(|response| response.status == 503);
    wait_until("node 1 reports not ready", WAIT_TIMEOUT, is_unready).await;
    assert!(TcpStream::connect(address).is_ok(), "connections are accepted during the drain notice");
    assert_eq!(cluster.node(1).count_in_log("node has stopped"), 0);
    let exit_status = cluster.node(1).wait_for_exit().await;
    assert_eq!(exit_status.code(), Some(0), "graceful shutdown failed: {exit_status}");
    let last_line = cluster.node(1).log_tail(1);
    assert!(last_line.contains("node has stopped"), "{last_line}");
    assert_eq!(
        transfer_count(&mut cluster),
        transfers_before,
        "no leadership is transferred to a draining node"
    );
}

#[tokio::test]
async fn hangup_signal_is_ignored() {
    let mut cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::default() }).await;

    cluster.node(1).signal(Signal::HUP);
    assert!(cluster.api.is_ready(1).await);

    // A pending SIGHUP is delivered first, and would end the process with that signal.
    assert_eq!(cluster.stop(1).await.code(), Some(0));
}

#[tokio::test]
async fn peers_log_no_warning_about_a_clean_stop() {
    let mut cluster = Cluster::start(ClusterSettings::with_exclusive_machine_use()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let warning_counts = |cluster: &mut Cluster| {
        [2, 3].map(|node| ["WARN", "ERROR"].map(|level| cluster.node(node).count_in_log(level)))
    };
    let counts_before = warning_counts(&mut cluster);

    cluster.stop(1).await;
    cluster.node(2).wait_for_log("peer has shut down").await;
    probe.assert_recovers(Instant::now()).await;
    cluster.start_and_wait(&[1]).await;
    assert_eq!(warning_counts(&mut cluster), counts_before);
}

#[tokio::test]
async fn last_node_stops_without_waiting_for_leadership_transfer() {
    let mut cluster = Cluster::start(ClusterSettings::with_exclusive_machine_use()).await;
    let api = cluster.api.clone();
    cluster.kill(&[1, 2]);
    wait_until("node 3 detects the loss of quorum", WAIT_TIMEOUT, async || !api.is_ready(3).await).await;
    let exit_status = cluster.stop(3).await;
    assert_eq!(exit_status.code(), Some(0), "graceful shutdown failed: {exit_status}");
    assert_eq!(cluster.node(3).count_in_log(TRANSFER_TIMEOUT_MESSAGE), 0);
}

#[tokio::test]
async fn graceful_leader_shutdown_loses_no_response() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", 400), LoadProfile::default())
            .await;
    for _ in 0..if_short_run_else(1, 3) {
        load.wait_for_reserved_units(60).await;
        let leader = cluster.leader_of(&load.current_product()).await;
        let signalled_at = Instant::now();
        let (exit_status, _) = tokio::join!(cluster.stop(leader), probe.assert_recovers(signalled_at));
        let elapsed = signalled_at.elapsed();
        assert_eq!(exit_status.code(), Some(0), "graceful shutdown failed: {exit_status}");
        assert!(
            elapsed < time_limit(HANDOVER_TIME_MAX),
            "shutdown took {elapsed:?}; requests waited for the former leader"
        );
        assert_eq!(
            cluster.node(leader).count_in_log(TRANSFER_TIMEOUT_MESSAGE),
            0,
            "every leadership transfer completes"
        );
        cluster.start_and_wait(&[leader]).await;
    }
    load.stop_and_check(&cluster).await;
}
