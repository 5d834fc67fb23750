//! Operating clusters of 1, 3, 5 and 7 nodes.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::check_state;
use cluster::{AttemptRecord, BuyerLoad, Cluster, LinkState, LoadProfile, Product, Settings, until};
use serde_json::Value;

use crate::membership::operator::{CommandOutput, replace, spawn, try_replace, wait_until_up};

async fn check_status(cluster: &Cluster, nodes: &[u64], flags: &[&str]) -> CommandOutput {
    spawn(cluster, nodes, &[&["cluster", "status", "--check"], flags].concat()).wait().await
}

async fn sell(cluster: &Cluster, product: &str) -> Vec<AttemptRecord> {
    let load = BuyerLoad::start(cluster, Product::new(product, 1_000), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    load.stop().await
}

fn configure(cluster: &Cluster, nodes: &[u64]) {
    std::fs::write(cluster.config(), Settings::default().to_toml_with_nodes(cluster.ports, nodes))
        .expect("write file");
}

#[tokio::test]
async fn single_node_leads_and_warns_about_failover() {
    let mut cluster = Cluster::start(Settings { nodes: 1, ..Settings::default() }).await;
    assert_eq!(cluster.node(1).log_count("no failover"), 1);
    let run = check_status(&cluster, &[1], &[]).await;
    assert!(run.status == Some(0) && run.stdout.contains("no failover"), "{run:?}");
    // The alert for a shard without a leader reads this metric.
    assert_eq!(cluster.api.metric(1, "flashsale_raft_is_leader", "shard=\"0\"").await, Some(1));
    let run = try_replace(&cluster, &[1], 1, 2).await;
    assert!(run.status == Some(1) && run.stderr.contains("flashsale backup"), "{run:?}");
    assert!(cluster.stop(1).await.success());
    assert_eq!(check_status(&cluster, &[1], &[]).await.status, Some(1));
}

#[tokio::test]
async fn check_fails_as_soon_as_the_quorum_is_lost() {
    let mut cluster = Cluster::start_with_proxies(Settings::default()).await;
    cluster.set_node_links(1, LinkState::Disconnected);
    let run = check_status(&cluster, &[1, 2, 3], &[]).await;
    assert_eq!(run.status, Some(0), "the quorum decides, not the isolated node: {run:?}");
    cluster.pause(2);
    let run = check_status(&cluster, &[3], &[]).await;
    assert!(run.status == Some(1) && run.stderr.contains("no quorum for shard 0, shard 1"), "{run:?}");
    cluster.kill(&[2]);
    let run = check_status(&cluster, &[1, 2, 3], &["--json"]).await;
    let status: Value = serde_json::from_str(&run.stdout).expect("valid JSON");
    assert_eq!((run.status, status["shards"][0].get("leader")), (Some(1), Some(&Value::Null)));
    assert_eq!(spawn(&cluster, &[3], &["cluster", "status"]).wait().await.status, Some(0));
}

#[tokio::test]
async fn a_changed_node_count_is_refused_and_loses_nothing() {
    let mut cluster = Cluster::start(Settings { spares: &[4], ..Settings::default() }).await;
    let records = sell(&cluster, "shoe").await;
    cluster.kill(&[1]);
    for nodes in [&[1][..], &[1, 2, 3, 4, 5]] {
        configure(&cluster, nodes);
        let exit = cluster.start_expecting_exit(1).await;
        assert_eq!(exit.status, Some(1), "{exit:?}");
        assert!(
            exit.stderr.contains("a 3-node cluster") && exit.stderr.contains("flashsale restore"),
            "{exit:?}"
        );
    }
    cluster.start_node(4);
    let warned = || ready(cluster.nodes[3].log_count("the running cluster has 3 nodes") > 0);
    until("the added node warns", Duration::from_secs(30), warned).await;
    assert!(!cluster.api.is_ready(4).await);
    cluster.kill(&[4]);

    configure(&cluster, &[5]);
    let config = cluster.config();
    let run = spawn(&cluster, &[], &["config", "check", "--config", config.to_str().expect("valid UTF-8")])
        .wait()
        .await;
    assert!(run.stdout.contains("node-1 holds another node's data"), "{run:?}");

    configure(&cluster, &[1, 2, 3]);
    cluster.start_node(1);
    cluster.wait_until_ready().await;
    check_state(&cluster, &records).await;
}

#[tokio::test]
async fn a_backup_restores_into_any_size() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6, 7], ..Settings::small() }).await;
    let mut records = sell(&cluster, "three").await;
    for (name, size) in [("one", 1), ("seven", 7), ("five", 5)] {
        let backup = cluster.file(&format!("backup-{name}"));
        let backup = backup.to_str().expect("valid UTF-8");
        let run = spawn(&cluster, &[1], &["backup", "--out", backup]).wait().await;
        assert_eq!(run.status, Some(0), "{run:?}");
        cluster.kill(&cluster.running_nodes());
        let config = cluster.other_cluster_config(name, &Vec::from_iter(1..=size), false);
        let restore = ["restore", "--from", backup, "--config", config.to_str().expect("valid UTF-8")];
        let run = spawn(&cluster, &[], &restore).wait().await;
        assert_eq!(run.status, Some(0), "{run:?}");
        cluster.api.client.set_members(1..=size);
        (1..=size).for_each(|node| cluster.start_node_with(node, &config));
        cluster.wait_until_ready().await;
        records.extend(sell(&cluster, name).await);
    }
    check_state(&cluster, &records).await;
}

#[tokio::test]
async fn two_lost_nodes_of_five_are_replaced() {
    let mut cluster = Cluster::start(Settings { nodes: 5, spares: &[6, 7], ..Settings::default() }).await;
    let records = sell(&cluster, "shoe").await;
    cluster.kill(&[1, 2]);
    for (old, new) in [(1, 6), (2, 7)] {
        cluster.start_node_with(new, &cluster.config_replacing(old, new));
        wait_until_up(&cluster, new).await;
        replace(&cluster, &[3, 4, 5], old, new).await;
    }
    check_state(&cluster, &records).await;
    cluster.kill(&[3, 4]);
    sell(&cluster, "boot").await;
}
