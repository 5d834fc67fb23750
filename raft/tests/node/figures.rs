//! A node's metrics reflect its activity.

use std::collections::BTreeMap;

use engine::{Query, Refusal, Settled};
use raft::node::Node;
use raft::shard::request::Ask;
use tokio::time::Instant;

use crate::cluster::{Cluster, PATIENCE, SHARD, put, stats, until};

fn lags(node: &Node) -> BTreeMap<u64, u64> {
    node.replication_lags().filter(|(shard, ..)| *shard == SHARD).map(|(_, node, lag)| (node, lag)).collect()
}

#[tokio::test(flavor = "local")]
async fn every_stage_of_an_attempt_is_timed_where_it_happens() {
    let cluster = Cluster::start().await;
    let (leader, other) = (&cluster.leader, &cluster.others[0]);
    let queued = || stats(leader).queue_us.count();
    let committed = || stats(leader).commit_us.count();
    // Both counts also include the commands that initialize the shard.
    put(leader, 0..10).await;
    let before = (queued(), committed());
    assert!(before.0 >= 10 && before.1 >= 10, "{before:?}");
    assert_eq!(stats(leader).forward_us.count(), 0, "nothing was forwarded");

    put(other, 10..110).await;
    assert!(queued() >= before.0 + 100 && committed() >= before.1 + 100);
    assert!(stats(other).forward_us.count() >= 100);
    assert!(
        stats(other).forward_us.sum() >= stats(other).forward_us.count(),
        "each forward takes at least 1 µs"
    );
    assert!(stats(leader).commit_us.sum() >= committed(), "each commit takes at least 1 µs");
    assert_eq!(
        (stats(other).queue_us.count(), stats(other).commit_us.count()),
        (0, 0),
        "followers do not queue or commit"
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn a_leader_knows_how_far_each_follower_is_behind() {
    let mut cluster = Cluster::start().await;
    put(&cluster.leader, 0..10).await;
    until("both followers have caught up", async || {
        lags(&cluster.leader) == BTreeMap::from([(2, 0), (3, 0)])
    })
    .await;
    assert_eq!(lags(&cluster.others[0]), BTreeMap::new(), "followers report no lag");

    let third = cluster.others.pop().unwrap();
    third.stop().await;
    put(&cluster.leader, 10..30).await;
    until("only the stopped follower lags", async || {
        let lags = lags(&cluster.leader);
        lags[&2] == 0 && lags[&3] > 0
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn forwarded_asks_bring_their_confirmation_along_and_the_leaders_own_need_rounds() {
    let cluster = Cluster::start().await;
    let rounds = || stats(&cluster.leader).confirm_us.count();
    let ask = async |node: &Node| {
        let missing = Ask::Query(Query::Product("missing".parse().unwrap()));
        let settled = node.ask(SHARD, missing, Instant::now() + PATIENCE).await;
        assert_eq!(settled, Ok(Settled::Refused(Refusal::NotFound)));
    };
    let before = rounds();
    ask(&cluster.others[0]).await;
    ask(&cluster.others[1]).await;
    assert_eq!(rounds(), before, "the leader and the forwarding follower form a quorum");
    ask(&cluster.leader).await;
    assert!(rounds() > before);
    cluster.stop().await;
}
