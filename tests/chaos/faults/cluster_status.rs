//! Tests the audit, cluster status and readiness endpoints while nodes are down. The audit must list the
//! unreachable nodes. Without a quorum, the status must show no leader and `/readyz` must fail.

use std::time::Duration;

use cluster::{Cluster, ClusterSettings, ShardState, wait_until};
use serde_json::json;

const WAIT_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn status_lists_unreachable_nodes_and_no_leader_without_quorum() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    let api = cluster.api.clone();
    let all_shards_satisfy = async |predicate: fn(&ShardState) -> bool| {
        api.shards(1).await.is_some_and(|shards| !shards.is_empty() && shards.iter().all(predicate))
    };
    let audit_with_all_up = api.fetch_audit(1).await.expect("an audit");
    assert_eq!(
        (&audit_with_all_up["ok"], &audit_with_all_up["not_reached"]),
        (&json!(true), &json!([])),
        "{audit_with_all_up}"
    );

    cluster.kill(&[3]);
    let has_failed_over = || all_shards_satisfy(|shard| shard.leader.is_some_and(|leader| leader != 3));
    wait_until("the others lead all shards", WAIT_TIMEOUT, has_failed_over).await;
    let audit_with_two_up = api.fetch_audit(1).await.expect("an audit");
    assert_eq!(
        (&audit_with_two_up["ok"], &audit_with_two_up["reached"], &audit_with_two_up["not_reached"]),
        (&json!(true), &json!([1, 2]), &json!([3]))
    );

    cluster.kill(&[2]);
    wait_until("no leader is reported", WAIT_TIMEOUT, || all_shards_satisfy(|shard| shard.leader.is_none()))
        .await;
    let audit_with_one_up = api.fetch_audit(1).await.expect("an audit");
    assert_eq!(
        (&audit_with_one_up["ok"], &audit_with_one_up["not_reached"]),
        (&json!(false), &json!([2, 3])),
        "{audit_with_one_up}"
    );
}

#[tokio::test]
async fn node_is_not_ready_without_quorum() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    let api = cluster.api.clone();
    cluster.kill(&[1]);
    assert!(api.is_ready(2).await, "two of three nodes are a quorum");
    cluster.kill(&[2]);
    wait_until("node 3 reports not ready", WAIT_TIMEOUT, || async { !api.is_ready(3).await }).await;
    cluster.start_node(1);
    wait_until("node 3 is ready again", WAIT_TIMEOUT, || api.is_ready(3)).await;
    assert_eq!(cluster.running_nodes(), [1, 3]);
}
