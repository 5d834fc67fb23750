//! A node whose state has diverged exits once a quorum disagrees with it, and not earlier.

use std::time::Duration;

use super::forgery;
use cluster::{Cluster, Crowd, Manners, Product, Settings, until};

/// The shard whose preferred leader is node 1.
const SHARD: u16 = 0;
const SEEN_WITHIN: Duration = Duration::from_secs(20);
const DIFFER: &str = "replica states differ at log index";

#[tokio::test]
async fn one_that_differs_from_two_ends_itself_and_does_not_start_again() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let crowd = Crowd::enter(&cluster, Product::on_shard(SHARD, "shoe", 400), Manners::default()).await;
    crowd.buys(20).await;
    assert!(cluster.stop(3).await.success());
    forge(&cluster, 3).await;

    let exit = cluster.start_in_vain(3).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let said: Vec<&str> = exit.stderr.lines().filter(|line| line.contains("diverged")).collect();
    let directory = cluster.data(3).display().to_string();
    assert_eq!(said.len(), 1, "divergence is logged once: {}", exit.stderr);
    for words in ["node 3", "shard 0", "at log index", "keep", &*directory, "replace the node"] {
        assert!(said[0].contains(words), "`{words}` not found in: {}", said[0]);
    }

    let exit = cluster.start_in_vain(3).await;
    let said = exit.stderr.lines().last().unwrap_or_default();
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(said.contains("node 3 diverged") && said.contains("refusing to start"), "{said}");

    crowd.buys(20).await;
    drop(crowd.leave().await);
    for node in [1, 2] {
        assert!(cluster.node(node).condition().contains("is running"), "the other nodes keep running");
        until("the others agree", SEEN_WITHIN, || async { differing(&cluster, node).await == Some(0) }).await;
    }
}

#[tokio::test]
async fn two_that_differ_go_on_and_say_so_until_the_third_tells_who_is_right() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let product = Product::on_shard(SHARD, "shoe", 400);
    let name = product.id.clone();
    let crowd = Crowd::enter(&cluster, product, Manners::default()).await;
    crowd.buys(20).await;
    drop(crowd.leave().await);
    for node in [3, 2, 1] {
        assert!(cluster.stop(node).await.success());
    }
    forge(&cluster, 1).await;

    cluster.start_node(1);
    cluster.start_node(2);
    for node in [1, 2] {
        let loud = || async { differing(&cluster, node).await == Some(1) };
        until("the node detects the mismatch", SEEN_WITHIN, loud).await;
    }
    until("the diverged node leads", SEEN_WITHIN, || async {
        cluster.api.shard(2, SHARD).await.is_some_and(|shard| shard.leader == Some(1))
    })
    .await;
    for node in [1, 2] {
        assert!(
            cluster.node(node).condition().contains("is running"),
            "no node exits without a quorum against it"
        );
        assert_eq!(cluster.node(node).said(DIFFER), 1, "the mismatch is logged once a minute");
    }

    cluster.start_node(3);
    let status = cluster.node(1).ended().await;
    assert_eq!(status.code(), Some(1));
    assert_eq!(cluster.node(1).said("node 1 diverged"), 1);
    let leader = cluster.leader_of(&name).await;
    assert!([2, 3].contains(&leader), "unexpected leader: {leader}");
    let crowd = Crowd::enter(&cluster, Product::on_shard(SHARD, "hat", 400), Manners::default()).await;
    crowd.buys(20).await;
    drop(crowd.leave().await);
    for node in [2, 3] {
        until("the others agree", SEEN_WITHIN, || async { differing(&cluster, node).await == Some(0) }).await;
    }
}

/// Returns the number of replicas of the shard that `node` has found to differ from its own.
async fn differing(cluster: &Cluster, node: u64) -> Option<u64> {
    cluster.api.metric(node, "flashsale_raft_differing_replicas", "shard=\"0\"").await
}

async fn forge(cluster: &Cluster, node: u64) {
    cluster.story.tell(format!("alter the log of {node}"));
    forgery::forge(&cluster.data(node).join("log"), SHARD, Settings::default().segment_bytes).await;
}
