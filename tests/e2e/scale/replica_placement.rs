//! Tests clusters in which a node stores only some of the shards, or none of them.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use cluster::invariants::check_all_invariants;
use cluster::{
    ApiRequest, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NodeRole, Product, ReservationRequest,
    wait_until,
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Retries until `node` grants a reservation, because a request can fail while a leader is being elected.
async fn reserve_through_node(cluster: &Cluster, node: u64, product: &str, buyer: &str) {
    let request = ReservationRequest::new(product, buyer, buyer).to_api_request();
    let is_granted = || async { cluster.api.try_fetch_json(node, &request).await.is_some() };
    wait_until(&format!("node {node} grants a reservation"), TIMEOUT, is_granted).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn shards_spread_over_zones_and_survive_zone_loss() {
    let settings = ClusterSettings {
        storage_node_count: 6,
        gateway_count: 1,
        shard_count: 4,
        has_zones: true,
        ..ClusterSettings::with_exclusive_machine_use()
    };
    let mut cluster = Cluster::start(settings).await;
    let zone_of = |node: u64| (node - 1) % 3;
    let voters = cluster.voters_by_shard().await;
    for shard_voters in &voters {
        let zones: BTreeSet<u64> = shard_voters.iter().copied().map(zone_of).collect();
        assert_eq!((shard_voters.len(), zones.len()), (3, 3), "{voters:?}");
    }
    for (node, replica_count) in (1..=7).zip([2, 2, 2, 2, 2, 2, 0]) {
        assert_eq!(voters.iter().filter(|shard| shard.contains(&node)).count(), replica_count, "{voters:?}");
        wait_until(
            &format!("node {node} reports {replica_count} of the 4 shards as its own"),
            TIMEOUT,
            || async {
                let metrics_text = cluster
                    .api
                    .client
                    .send_for_text(node, &ApiRequest::get("/metrics").with_admin_token())
                    .await;
                let count_series = |name| metrics_text.as_ref().map(|text| text.matches(name).count());
                (count_series("flashsale_raft_applied_index{"), count_series("flashsale_raft_voters{"))
                    == (Some(replica_count), Some(4))
            },
        )
        .await;
    }

    cluster.api.put_product(&Product::new("boot", 10)).await;
    let buyer_load = BuyerLoad::start(&cluster, Product::new("shoe", 100), LoadProfile::default()).await;
    buyer_load.wait_for_reserved_units(20).await;
    let leader = cluster.leader_of("boot").await;
    let lost_nodes = Vec::from_iter((1..=6).filter(|&node| zone_of(node) == zone_of(leader)));
    cluster.kill(&lost_nodes);
    for node in cluster.running_nodes() {
        reserve_through_node(&cluster, node, "boot", &format!("buyer-{node}")).await;
    }
    cluster.start_and_wait(&lost_nodes).await;
    let buyer_request_history = buyer_load.stop().await;
    check_all_invariants(&cluster, &buyer_request_history).await;
}

#[tokio::test]
async fn gateway_restarts_from_saved_peers_and_new_gateway_is_not_ready_until_added() {
    let settings = ClusterSettings { gateway_count: 1, spare_nodes: &[5], ..ClusterSettings::default() };
    let mut cluster = Cluster::start(settings.clone()).await;
    cluster.api.put_product(&Product::new("shoe", 10)).await;

    let saved_peers_path = cluster.data_dir(4).join("directory");
    wait_until("the gateway has stored its peers", TIMEOUT, || ready(saved_peers_path.exists())).await;
    cluster.kill(&[4]);
    // The gateway's new configuration lists only one storage node, node 9, which does not exist. The gateway
    // must therefore use the peer addresses that it saved on disk.
    let outdated_config = cluster.file_path("outdated.toml");
    std::fs::write(&outdated_config, settings.to_toml_with_nodes(cluster.ports, &[4, 9]))
        .expect("write file");
    cluster.start_node_with_config(4, &outdated_config);
    cluster.wait_until_ready().await;
    reserve_through_node(&cluster, 4, "shoe", "alice").await;

    cluster.start_joining_nodes(&[5], NodeRole::Gateway).await;
    wait_until("the new gateway knows why it is not ready", TIMEOUT, || async {
        let response = cluster.api.client.send(5, &ApiRequest::get("/readyz")).await;
        response.is_ok_and(|response| response.body.to_string().contains("not a member"))
    })
    .await;
    cluster.add_nodes(&[5], "").await;
    reserve_through_node(&cluster, 5, "shoe", "bob").await;
}
