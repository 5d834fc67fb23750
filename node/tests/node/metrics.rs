//! Tests that a node's metrics, and its status and audit reports on replicas, reflect its activity.

use std::collections::BTreeMap;

use engine::{CommandResult, Query, Refusal};
use node::Node;
use node::replica::shard::request::ShardOp;
use tokio::time::Instant;

use crate::cluster::{Cluster, SHARD, TEST_TIMEOUT, put_products, shard_stats, wait_until};

fn replication_lags(node: &Node) -> BTreeMap<u64, u64> {
    node.replicas
        .replication_lags()
        .filter(|(shard, ..)| *shard == SHARD)
        .map(|(_, node, lag)| (node, lag))
        .collect()
}

#[tokio::test(flavor = "local")]
async fn queue_commit_and_forward_times_are_recorded_on_the_node_doing_the_work() {
    let cluster = Cluster::start().await;
    let (leader, follower) = (&cluster.leader, &cluster.followers[0]);
    let queued_count = || shard_stats(leader).queue_us.count();
    let committed_count = || shard_stats(leader).commit_us.count();
    // Both counts also include the commands that initialize the shard, so the test checks lower bounds.
    put_products(leader, 0..10).await;
    let counts_before = (queued_count(), committed_count());
    assert!(counts_before.0 >= 10 && counts_before.1 >= 10, "{counts_before:?}");
    assert_eq!(shard_stats(leader).forward_us.count(), 0, "nothing was forwarded");

    put_products(follower, 10..110).await;
    assert!(queued_count() >= counts_before.0 + 100 && committed_count() >= counts_before.1 + 100);
    assert!(shard_stats(follower).forward_us.count() >= 100);
    assert!(
        shard_stats(follower).forward_us.sum() >= shard_stats(follower).forward_us.count(),
        "each forward takes at least 1 µs"
    );
    assert!(shard_stats(leader).commit_us.sum() >= committed_count(), "each commit takes at least 1 µs");
    assert_eq!(
        (shard_stats(follower).queue_us.count(), shard_stats(follower).commit_us.count()),
        (0, 0),
        "followers do not queue or commit"
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn leader_reports_replication_lag() {
    let mut cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..10).await;
    wait_until("both followers have caught up", async || {
        replication_lags(&cluster.leader) == BTreeMap::from([(2, 0), (3, 0)])
    })
    .await;
    assert_eq!(replication_lags(&cluster.followers[0]), BTreeMap::new(), "followers report no lag");

    let stopped_follower = cluster.followers.pop().unwrap();
    stopped_follower.stop().await;
    put_products(&cluster.leader, 10..30).await;
    wait_until("only the stopped follower lags", async || {
        let lags = replication_lags(&cluster.leader);
        lags[&2] == 0 && lags[&3] > 0
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn forwarded_reads_skip_leadership_check() {
    let cluster = Cluster::start().await;
    let check_count = || shard_stats(&cluster.leader).leadership_check_us.count();
    let query = async |node: &Node| {
        let op = ShardOp::Query(Query::Product("missing".parse().unwrap()));
        let result = node.router.request(SHARD, op, Instant::now() + TEST_TIMEOUT).await;
        assert_eq!(result, Ok(CommandResult::Refused(Refusal::NotFound)));
    };
    let before = check_count();
    query(&cluster.followers[0]).await;
    query(&cluster.followers[1]).await;
    assert_eq!(check_count(), before, "the leader and the forwarding follower form a quorum");
    query(&cluster.leader).await;
    assert!(check_count() > before);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn replica_reports_include_all_products_of_a_large_shard() {
    // More products than fit in one RPC response.
    const PRODUCT_COUNT: usize = 50_000;
    let cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..PRODUCT_COUNT).await;
    cluster.wait_until_all_applied().await;
    let reports = cluster.followers[1].cluster_view.replica_reports(SHARD, true, None).await;
    assert_eq!(reports.iter().map(|report| report.node).collect::<Vec<_>>(), [3, 1, 2]);
    for report in &reports {
        let audit = report.audit.as_ref().unwrap();
        assert!(audit.hash_matches);
        assert_eq!(audit.products.len(), PRODUCT_COUNT, "node {}", report.node);
        assert_eq!(audit.products, reports[0].audit.as_ref().unwrap().products, "node {}", report.node);
        assert!(audit.products.iter().all(engine::ProductAudit::is_consistent));
    }
    let filtered = cluster.followers[1]
        .cluster_view
        .replica_reports(SHARD, true, Some("product-7".parse().unwrap()))
        .await;
    assert!(filtered.iter().all(|report| report.audit.as_ref().unwrap().products.len() == 1));
    let unaudited = cluster.leader.cluster_view.replica_reports(SHARD, false, None).await;
    assert!(unaudited.iter().all(|report| report.audit.is_none()));
    cluster.stop().await;
}
