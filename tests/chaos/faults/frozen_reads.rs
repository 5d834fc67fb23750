//! Tests that a node whose reads no longer follow a working shard fails its readiness check.

use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, LinkState, Product, ReservationRequest, let_time_pass, wait_until,
    wait_until_empty,
};

const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn wait_until_unready(cluster: &Cluster, node: u64, reason: &str) {
    wait_until_empty(&format!("node {node} is not ready: {reason}"), TIMEOUT, async || {
        match cluster.api.client.send(node, &ApiRequest::get("/readyz")).await {
            Ok(response) if response.status == 503 && response.str_field("detail").contains(reason) => {
                Vec::new()
            }
            other => vec![format!("{other:?}")],
        }
    })
    .await;
}

#[tokio::test]
async fn node_whose_peer_port_changed_only_in_its_own_file_is_not_ready() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.stop(3).await;
    let port_of_node_4 = cluster.ports.peer_address(4);
    cluster.node(3).set_env("FLASHSALE__NODE__3__PEER__LISTEN", port_of_node_4);
    cluster.start_node(3);
    wait_until_unready(&cluster, 3, "nodes [1, 2] cannot connect to it").await;
    assert!(cluster.api.is_ready(1).await && cluster.api.is_ready(2).await);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn gateway_leaves_a_replica_that_hears_no_leader() {
    let settings = ClusterSettings { gateway_count: 1, shard_count: 1, ..ClusterSettings::light_load() };
    let cluster = Cluster::start_with_proxies(settings).await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    let leader = cluster.leader_of("shoe").await;
    // The gateway polls one of the followers, or turns to one when it loses the leader.
    cluster.set_link(4, leader, LinkState::Disconnected);
    // Otherwise a follower would reach more nodes than the leader, and take over.
    let [one, other] = cluster.other_nodes(leader);
    cluster.set_links_between(one, other, LinkState::Disconnected);
    cluster.set_link(one, 4, LinkState::Disconnected);
    cluster.set_link(other, 4, LinkState::Disconnected);
    for (held, follower) in (1..).zip(cluster.other_nodes(leader)) {
        cluster.set_link(leader, follower, LinkState::Disconnected);
        let request = ReservationRequest::new("shoe", format!("buyer-{held}"), "key").to_api_request();
        assert!(cluster.api.call(leader, &request).await.is_success());
        wait_until_unready(&cluster, follower, &format!("nodes [{leader}] cannot connect to it")).await;
        wait_until("the gateway shows the hold", TIMEOUT, async || {
            cluster.api.fetch_stock(4, "shoe").await.is_some_and(|stock| stock["held"] == held)
        })
        .await;
        cluster.set_link(leader, follower, LinkState::Healthy);
        wait_until("the follower is ready again", TIMEOUT, || cluster.api.is_ready(follower)).await;
    }
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn unreachable_shard_fails_readiness_only_while_other_nodes_reach_it() {
    let settings =
        ClusterSettings { gateway_count: 1, replica_count: Some(1), ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start_with_proxies(settings).await;
    cluster.set_link(4, 3, LinkState::Disconnected);
    wait_until_unready(&cluster, 4, "it cannot reach nodes [3]").await;
    cluster.kill(&[3]);
    wait_until("the gateway is ready", TIMEOUT, || cluster.api.is_ready(4)).await;
    // Longer than it takes to find that reads are frozen.
    let_time_pass(Duration::from_secs(4)).await;
    assert!(cluster.api.is_ready(1).await && cluster.api.is_ready(2).await);
}
