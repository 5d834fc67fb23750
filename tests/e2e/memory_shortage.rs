//! Tests a cluster in which one node is short of memory.

use std::time::Duration;

use cluster::{
    Cluster, ClusterSettings, Product, ReservationRequest, confirm_payment_request, shard_of, wait_until,
};

const MEMORY_LIMIT_ENV: &str = "FLASHSALE__LIMITS__MEMORY_BYTES";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Tries to reserve the product `shoe`, each time as a new buyer, until the response has `status`.
async fn wait_for_reserve_status(cluster: &Cluster, node: u64, status: u16) {
    wait_until(&format!("a new hold gets {status}"), TIMEOUT, || async {
        let buyer = uuid::Uuid::new_v4().to_string();
        let response = cluster
            .api
            .client
            .send(node, &ReservationRequest::new("shoe", buyer, "key").to_api_request())
            .await;
        response.is_ok_and(|response| {
            response.status == status && (status != 503 || response.str_field("code") == "overloaded")
        })
    })
    .await;
}

#[tokio::test]
async fn only_new_holds_are_refused_while_a_follower_is_short_of_memory() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.api.put_product(&Product::new("shoe", 100_000)).await;
    cluster.api.put_product(&Product::new("hat", 0)).await;
    let first_request = ReservationRequest::new("shoe", "ann", "first").to_api_request();
    let hold = cluster.api.call(1, &first_request).await;
    let leader = cluster.api.leaders(1).await[usize::from(shard_of("shoe"))].expect("a leader");
    let follower = leader % 3 + 1;

    cluster.node(follower).kill();
    cluster.node(follower).set_env(MEMORY_LIMIT_ENV, "1MiB");
    cluster.start_and_wait(&[follower]).await;
    wait_for_reserve_status(&cluster, leader, 503).await;
    assert_eq!(cluster.api.metric_sum(follower, "flashsale_memory_shortage", "").await, Some(1));
    assert_eq!(cluster.api.metric_sum(leader, "flashsale_memory_shortage", "").await, Some(0));
    assert_eq!(cluster.api.call(leader, &first_request).await.str_field("id"), hold.str_field("id"));
    let sold_out =
        cluster.api.call(leader, &ReservationRequest::new("hat", "ann", "second").to_api_request()).await;
    assert_eq!(sold_out.str_field("code"), "sold_out");
    assert_eq!(
        cluster
            .api
            .call(leader, &confirm_payment_request(hold.str_field("id"), "ann"))
            .await
            .str_field("status"),
        "paid"
    );

    cluster.node(follower).kill();
    cluster.node(follower).set_env(MEMORY_LIMIT_ENV, "0");
    cluster.start_and_wait(&[follower]).await;
    wait_for_reserve_status(&cluster, leader, 201).await;
    let used_bytes =
        cluster.api.metric_sum(follower, "flashsale_memory_used_bytes", "").await.expect("a metric");
    assert!((1 << 20..cluster.node(follower).memory_bytes() * 2).contains(&used_bytes), "{used_bytes}");
}
