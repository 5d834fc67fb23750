//! Tests concurrent replacements of cluster nodes. A second replacement of the same node is refused while the
//! first is in progress, and replacements of different nodes both complete.

use std::time::Duration;

use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, wait_until};

use crate::e2e::membership::replacement_steps::{
    assert_voters, fetch_shard_roles, replace_command_args, start_replacement_node, try_replace_node,
};

const STOCK: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn concurrent_replacements_complete_unless_they_replace_same_node() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4, 5, 6], ..ClusterSettings::with_small_log() })
            .await;
    let profile = LoadProfile { delay_between_buyers: Duration::from_millis(80), ..LoadProfile::default() };
    let load = BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), profile).await;
    load.wait_for_reserved_units(20).await;
    for (old, new) in [(2, 4), (3, 5), (3, 6)] {
        start_replacement_node(&mut cluster, old, new).await;
    }
    let node_2_replacement = cluster.spawn_cli(&[1], &replace_command_args(&cluster, 2, 4));
    let node_3_replacement = cluster.spawn_cli(&[1], &replace_command_args(&cluster, 3, 5));
    wait_until("the first replacement has started", TIMEOUT, async || {
        fetch_shard_roles(&cluster, 1, 5).await.iter().any(Option::is_some)
    })
    .await;
    let conflicting_replacement = try_replace_node(&cluster, &[1], 3, 6).await;
    conflicting_replacement.assert_one_line_error(1, &[]);
    let messages = ["node 5 is still replacing node 3", "node 3 was already replaced by node 5"];
    assert!(
        messages.iter().any(|message| conflicting_replacement.stderr.contains(message)),
        "the error should name the first replacement: {conflicting_replacement:?}"
    );
    for (replacement, old, new) in [(node_2_replacement, 2, 4), (node_3_replacement, 3, 5)] {
        replacement.wait().await.assert_success();
        cluster.api.client.replace_member(old, new);
    }
    assert_voters(&cluster, 4, &[1, 4, 5]).await;
    assert_eq!(
        fetch_shard_roles(&cluster, 4, 6).await,
        [None, None, None],
        "the refused replacement must change nothing"
    );
    // Stop the nodes that are not members. The replaced nodes 2 and 3 would exit on their own, but another
    // test covers that.
    cluster.kill(&[2, 3, 6]);
    cluster.wait_until_ready().await;
    load.wait_for_reserved_units(20).await;
    load.stop_and_check(&cluster).await;
}
