//! Tests startup errors. The node must report the cause in one line, exit with code 1 and change nothing on
//! disk.

use std::future::ready;
use std::net::TcpListener;
use std::time::Duration;

use cluster::{CliOutput, Cluster, ClusterSettings, wait_until};

#[tokio::test]
async fn startup_error_is_reported_in_one_line() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let listener = TcpListener::bind(cluster.ports.http_address(1)).expect("port is free");
    let exit = cluster.start_expecting_exit(1).await;
    assert_startup_failed(&exit, &["http", &cluster.ports.http_address(1).to_string(), "node.1.http.listen"]);
    drop(listener);
    let listener = TcpListener::bind(cluster.ports.peer_address(1)).expect("port is free");
    let exit = cluster.start_expecting_exit(1).await;
    assert_startup_failed(&exit, &["peer", &cluster.ports.peer_address(1).to_string(), "node.1.peer.listen"]);
    drop(listener);
    assert!(!cluster.data_dir(1).exists(), "no data directory is created");

    cluster.start_node(1);
    wait_until_serving(&cluster, 1).await;
    cluster.reconfigure_on_new_ports(&ClusterSettings::default());
    let exit = cluster.start_expecting_exit(1).await;
    assert_startup_failed(&exit, &["node-1", "in use by another process"]);
    cluster.kill(&[1]);

    std::fs::rename(cluster.data_dir(1), cluster.data_dir(2)).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    assert_startup_failed(&exit, &["node-2", "belongs to node 1", "not node 2"]);
    std::fs::rename(cluster.data_dir(2), cluster.data_dir(1)).expect("rename succeeds");

    cluster.reconfigure_on_new_ports(&ClusterSettings { name: "another", ..ClusterSettings::default() });
    let exit = cluster.start_expecting_exit(1).await;
    assert_startup_failed(&exit, &["node-1", "cluster \"test\"", "cluster \"another\""]);

    cluster.reconfigure_on_new_ports(&ClusterSettings::default());
    cluster.start_node(1);
    wait_until_serving(&cluster, 2).await;
}

#[tokio::test]
async fn prefault_failure_does_not_prevent_startup() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.node(1).set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", 1_u64 << 30);
    let cases = [
        // `ulimit -d` takes KiB, so the memory limit is 1.25 GiB. The node limits prefaulting (touching
        // memory in advance) to three quarters of its memory above 1 GiB: 0.75 * 256 MiB = 192 MiB.
        (r#"ulimit -d 1310720 && exec "$@""#, "prefaulting only 201326592 bytes"),
        (r#"MIMALLOC_PURGE_DELAY=10 exec "$@""#, "start the node with MIMALLOC_PURGE_DELAY=-1"),
    ];
    for (start_count, (script, warning)) in (1..).zip(cases) {
        cluster.node(1).set_wrapper_command(["/bin/sh", "-c", script, "sh"].map(str::to_owned).into());
        cluster.start_node(1);
        wait_until_serving(&cluster, start_count).await;
        assert_eq!(cluster.node(1).count_in_log(warning), 1, "{script}");
        cluster.kill(&[1]);
    }
}

/// Waits until node 1 has logged its startup message `start_count` times.
async fn wait_until_serving(cluster: &Cluster, start_count: usize) {
    wait_until("node 1 is serving", Duration::from_secs(20), || {
        ready(cluster.nodes[0].count_in_log("serving requests") == start_count)
    })
    .await;
}

/// Asserts that a node exited with code 1 without panicking, and that the last line of stderr contains all
/// `fragments`.
#[track_caller]
fn assert_startup_failed(exit: &CliOutput, fragments: &[&str]) {
    exit.assert_last_stderr_line(1, fragments);
    assert!(!exit.stderr.contains("panicked"), "{}", exit.stderr);
}
