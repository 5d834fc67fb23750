//! Replaces a node under load, both when it is lost with its disk and when it is still running.

use std::time::{Duration, Instant};

use crate::operator::{begin, is_up, replace, roles};
use cluster::invariants::{back, check_all};
use cluster::{Cluster, Crowd, Manners, Product, Pulse, Settings, Watcher, until};

const STOCK: u64 = 300;
const SOON: Duration = Duration::from_secs(20);

fn settings() -> Settings {
    Settings { spares: &[4], ..Settings::small() }
}

#[tokio::test]
async fn a_node_that_is_lost_with_its_disk_is_replaced_and_the_new_one_counts() {
    let mut cluster = Cluster::start(settings()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    crowd.buys(40).await;
    cluster.kill(&[2]);
    std::fs::remove_dir_all(cluster.data(2)).expect("remove data directory");
    crowd.buys(40).await;
    let config = cluster.config_with(2, 4);
    cluster.start_node_with(4, &config);
    is_up(&cluster, 4).await;
    assert!(!cluster.api.is_ready(4).await, "node 4 must not be ready before it is a member");
    let run = replace(&cluster, &[1, 3], 2, 4).await;
    assert!(run.stderr.contains("3 of 3 shards done"), "{}", run.stderr);
    let again = replace_again(&cluster).await;
    assert!(again.contains("3 of 3 shards done"), "a repeated command should report completion: {again}");
    crowd.buys(40).await;
    until("the new node is ready", SOON, || cluster.api.is_ready(4)).await;

    // With another node down, every quorum needs the new node.
    let leader = cluster.leader_of(&crowd.product()).await;
    let lost = if leader == 4 { 1 } else { leader };
    cluster.kill(&[lost]);
    let outage = back::look(&mut pulse, Instant::now()).await;
    crowd.buys(40).await;
    // The node restarts with its original configuration, which still lists the replaced node.
    cluster.start_node(lost);
    cluster.ready().await;

    let exit = cluster.start_in_vain(2).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let words = exit.stderr.lines().last().unwrap_or_default();
    assert!(words.contains("node 2 was replaced by another node"), "{words}");
    let status = begin(&cluster, &[1, 3], &["cluster", "status"]).ended().await.stdout;
    assert!(status.contains("1, 3, 4"), "{status}");
    assert!(
        status.contains(&cluster.ports.http(4).to_string()),
        "the status should show node 4's HTTP address: {status}"
    );
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[outage]).await;
}

async fn replace_again(cluster: &Cluster) -> String {
    let peer = cluster.ports.peer(4).to_string();
    let args = ["cluster", "replace", "--old", "2", "--new", "4", "--peer", &peer, "--json"];
    let run = begin(cluster, &[4, 1], &args).ended().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    let status: serde_json::Value = serde_json::from_str(&run.stdout).expect("valid JSON");
    assert_eq!(status["done"], true);
    run.stderr
}

#[tokio::test]
async fn a_node_that_still_runs_is_replaced_and_told_to_go() {
    let mut cluster = Cluster::start(settings()).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    // Each node should lead one of the three shards, so node 2 will have to transfer leadership.
    until("node 2 leads a shard", SOON, async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        shards.iter().any(|shard| shard.leader == Some(2))
    })
    .await;
    crowd.buys(40).await;
    let config = cluster.config_with(2, 4);
    cluster.start_node_with(4, &config);
    is_up(&cluster, 4).await;
    replace(&cluster, &[1, 2, 3], 2, 4).await;
    assert_eq!(roles(&cluster, 3, 2).await, [None, None, None]);
    let status = cluster.node(2).ended().await;
    assert_eq!(status.code(), Some(1), "a replaced node should exit with status 1: {status}");
    assert_eq!(cluster.node(2).said("node 2 was replaced by another node"), 1);
    let exit = cluster.start_in_vain(2).await;
    assert_eq!(exit.status, Some(1), "a replaced node must not start again: {}", exit.stderr);
    crowd.buys(40).await;
    until("the new node leads a shard", SOON, async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        shards.iter().any(|shard| shard.leader == Some(4))
    })
    .await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[]).await;
}
