//! Replaces a node under load, both when it is lost with its disk and when it is still running.

use std::time::{Duration, Instant};

use cluster::invariants::{check_all, recovery};
use cluster::{AvailabilityProbe, BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler, until};

use crate::membership::operator::{replace, roles, spawn, wait_until_up};

const STOCK: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(20);

fn settings() -> Settings {
    Settings { spares: &[4], ..Settings::small() }
}

#[tokio::test]
async fn lost_node_is_replaced_and_new_node_votes() {
    let mut cluster = Cluster::start(settings()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    load.wait_for_grants(40).await;
    cluster.kill(&[2]);
    std::fs::remove_dir_all(cluster.data_dir(2)).expect("remove data directory");
    load.wait_for_grants(40).await;
    let config = cluster.config_replacing(2, 4);
    cluster.start_node_with(4, &config);
    wait_until_up(&cluster, 4).await;
    assert!(!cluster.api.is_ready(4).await, "node 4 must not be ready before it is a member");
    let run = replace(&cluster, &[1, 3], 2, 4).await;
    assert!(run.stderr.contains("3 of 3 shards done"), "{}", run.stderr);
    let again = replace_again(&cluster).await;
    assert!(again.contains("3 of 3 shards done"), "a repeated command should report completion: {again}");
    load.wait_for_grants(40).await;
    until("the new node is ready", TIMEOUT, || cluster.api.is_ready(4)).await;

    // With another node down, every quorum needs the new node.
    let leader = cluster.leader_of(&load.product()).await;
    let victim = if leader == 4 { 1 } else { leader };
    cluster.kill(&[victim]);
    let outage = recovery::measure(&mut probe, Instant::now()).await;
    load.wait_for_grants(40).await;
    // The node restarts with its original configuration, which still lists the replaced node.
    cluster.start_node(victim);
    cluster.wait_until_ready().await;

    let exit = cluster.start_expecting_exit(2).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    assert!(last_line.contains("node 2 was replaced by another node"), "{last_line}");
    let status = spawn(&cluster, &[1, 3], &["cluster", "status"]).wait().await.stdout;
    assert!(status.contains("1, 3, 4"), "{status}");
    assert!(
        status.contains(&cluster.ports.http(4).to_string()),
        "the status should show node 4's HTTP address: {status}"
    );
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[outage]).await;
}

async fn replace_again(cluster: &Cluster) -> String {
    let peer = cluster.ports.peer(4).to_string();
    let args = ["cluster", "replace", "--old", "2", "--new", "4", "--peer", &peer, "--json"];
    let run = spawn(cluster, &[4, 1], &args).wait().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    let status: serde_json::Value = serde_json::from_str(&run.stdout).expect("valid JSON");
    assert_eq!(status["done"], true);
    run.stderr
}

#[tokio::test]
async fn running_node_is_replaced_and_exits() {
    let mut cluster = Cluster::start(settings()).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    // Each node should lead one of the three shards, so node 2 will have to transfer leadership.
    until("node 2 leads a shard", TIMEOUT, async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        shards.iter().any(|shard| shard.leader == Some(2))
    })
    .await;
    load.wait_for_grants(40).await;
    let config = cluster.config_replacing(2, 4);
    cluster.start_node_with(4, &config);
    wait_until_up(&cluster, 4).await;
    replace(&cluster, &[1, 2, 3], 2, 4).await;
    assert_eq!(roles(&cluster, 3, 2).await, [None, None, None]);
    let status = cluster.node(2).wait_for_exit().await;
    assert_eq!(status.code(), Some(1), "a replaced node should exit with status 1: {status}");
    assert_eq!(cluster.node(2).log_count("node 2 was replaced by another node"), 1);
    let exit = cluster.start_expecting_exit(2).await;
    assert_eq!(exit.status, Some(1), "a replaced node must not start again: {}", exit.stderr);
    load.wait_for_grants(40).await;
    until("the new node leads a shard", TIMEOUT, async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        shards.iter().any(|shard| shard.leader == Some(4))
    })
    .await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[]).await;
}
