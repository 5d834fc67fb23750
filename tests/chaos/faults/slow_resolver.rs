//! Tests nodes that know each other by names, while the resolver is slow or fails.

use std::process::Command;
use std::time::Instant;

use cluster::{AvailabilityProbe, Cluster, ClusterSettings, NODE_IDS};

#[tokio::test]
async fn nodes_connect_with_a_slow_resolver_and_reconnect_without_one() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let library = cluster.file_path("slow_resolver.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chaos/faults/slow_resolver.c");
    let compiled = Command::new("cc").args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(&library).status();
    assert!(compiled.expect("cc runs").success());

    for node in NODE_IDS {
        let name = format!("localhost:{}", cluster.ports.peer_address(node).port());
        cluster.set_env(&format!("FLASHSALE__NODE__{node}__PEER__ADVERTISE"), &name);
    }
    let answer = cluster.file_path("answer");
    cluster.set_env("LD_PRELOAD", &library.to_string_lossy());
    cluster.set_env("RESOLVER_ANSWER", &answer.to_string_lossy());

    // No node listens at the first answer, so they must keep asking.
    std::fs::write(&answer, "127.0.0.2").expect("the file is written");
    cluster.start_node(1);
    cluster.node(1).wait_for_log("peer is unreachable").await;
    cluster.start_node(2);
    cluster.node(2).wait_for_log("peer is unreachable").await;
    cluster.start_node(3);
    cluster.node(3).wait_for_log("peer is unreachable").await;
    std::fs::write(&answer, "127.0.0.1").expect("the file is written");
    cluster.wait_until_ready().await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;

    std::fs::remove_file(&answer).expect("the file exists");
    cluster.kill(&[3]);
    cluster.node(3).remove_env("LD_PRELOAD");
    cluster.start_and_wait(&[3]).await;
    cluster.kill(&[1]);
    availability_probe.assert_recovers(Instant::now()).await;
}
