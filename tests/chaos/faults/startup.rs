//! Startup errors: the node reports the cause in one line, exits with code 1 and changes nothing on disk.

use std::future::ready;
use std::net::TcpListener;
use std::time::Duration;

use cluster::{Cluster, Exit, Settings, until};

#[tokio::test]
async fn a_node_that_cannot_start_says_why_in_one_line() {
    let mut cluster = Cluster::prepare(Settings::default());
    let taken = TcpListener::bind(cluster.ports.http(1)).expect("port is free");
    let exit = cluster.start_in_vain(1).await;
    assert_refused(&exit, &["http", &cluster.ports.http(1).to_string(), "node.1.http.listen"]);
    drop(taken);
    let taken = TcpListener::bind(cluster.ports.peer(1)).expect("port is free");
    let exit = cluster.start_in_vain(1).await;
    assert_refused(&exit, &["peer", &cluster.ports.peer(1).to_string(), "node.1.peer.listen"]);
    drop(taken);
    assert!(!cluster.data(1).exists(), "no data directory is created");

    cluster.start_node(1);
    serves(&cluster, 1).await;
    cluster.configure_aside(&Settings::default());
    let exit = cluster.start_in_vain(1).await;
    assert_refused(&exit, &["node-1", "in use by another process"]);
    cluster.kill(&[1]);

    std::fs::rename(cluster.data(1), cluster.data(2)).expect("rename succeeds");
    let exit = cluster.start_in_vain(2).await;
    assert_refused(&exit, &["node-2", "belongs to node 1", "not node 2"]);
    std::fs::rename(cluster.data(2), cluster.data(1)).expect("rename succeeds");

    cluster.configure_aside(&Settings { name: "another", ..Settings::default() });
    let exit = cluster.start_in_vain(1).await;
    assert_refused(&exit, &["node-1", "cluster \"test\"", "cluster \"another\""]);

    cluster.configure_aside(&Settings::default());
    cluster.start_node(1);
    serves(&cluster, 2).await;
}

#[tokio::test]
async fn memory_that_cannot_be_taken_ahead_keeps_no_node_from_starting() {
    let mut cluster = Cluster::prepare(Settings::default());
    cluster.node(1).told(vec![("FLASHSALE__STORAGE__PREFAULT_BYTES".to_owned(), (1_u64 << 30).to_string())]);
    let cases = [
        // The limit is 1.25 GiB, in KiB. The node may prefault three quarters of the amount above 1 GiB.
        (r#"ulimit -d 1310720 && exec "$@""#, "prefaulting only 201326592 bytes"),
        (r#"MIMALLOC_PURGE_DELAY=10 exec "$@""#, "start the node with MIMALLOC_PURGE_DELAY=-1"),
    ];
    for (time, (script, warning)) in (1..).zip(cases) {
        cluster.node(1).launched_by(["/bin/sh", "-c", script, "sh"].map(str::to_owned).into());
        cluster.start_node(1);
        serves(&cluster, time).await;
        assert_eq!(cluster.node(1).said(warning), 1, "{script}");
        cluster.kill(&[1]);
    }
}

/// Waits until node 1 has logged its startup message `count` times.
async fn serves(cluster: &Cluster, time: usize) {
    until("node 1 is serving", Duration::from_secs(20), || {
        ready(cluster.nodes[0].said("serving requests") == time)
    })
    .await;
}

/// Asserts that a node exited with code 1 without panicking, and that the last line of stderr contains all
/// `fragments`.
#[track_caller]
fn assert_refused(exit: &Exit, words: &[&str]) {
    let said = exit.stderr.lines().last().unwrap_or_default();
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(!exit.stderr.contains("panicked"), "{}", exit.stderr);
    for word in words {
        assert!(said.contains(word), "`{word}` not found in: {said}");
    }
}
