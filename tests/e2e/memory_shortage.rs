//! Tests a cluster in which one node is short of memory.

use std::time::Duration;

use cluster::{
    Cluster, ClusterSettings, Product, RawConnection, ReservationRequest, SERVICE_TOKEN,
    confirm_payment_request, raw_request, shard_of, wait_until,
};
use futures_util::future::join_all;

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

#[tokio::test]
#[cfg(target_os = "linux")]
#[ignore = "run by .ci/slow-tests"]
async fn burst_of_large_batches_stays_within_the_memory_limit() {
    const LIMIT_MIB: u64 = 256;
    let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::with_exclusive_machine_use() };
    let mut cluster = Cluster::prepare(settings);
    cluster.set_env(MEMORY_LIMIT_ENV, &format!("{LIMIT_MIB}MiB"));
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 1_000_000)).await;
    let metadata = Vec::from_iter((0..15).map(|key| format!(r#""{key}":"{}""#, "x".repeat(500)))).join(",");
    let (api, address) = (&cluster.api, cluster.ports.http_address(1));
    let send_batch = async |_| {
        let batch = uuid::Uuid::new_v4();
        let attempts = Vec::from_iter((0..500).map(|number| {
            let buyer = format!(r#""buyer_id":"{batch}-{number}","idempotency_key":"key""#);
            format!(r#"{{"product_id":"shoe",{buyer},"quantity":1,"metadata":{{{metadata}}}}}"#)
        }));
        let body = format!(r#"{{"attempts":[{}]}}"#, attempts.join(","));
        let token = format!("Authorization: Bearer {SERVICE_TOKEN}\r\n");
        let request = raw_request("POST", "/v1/reservations/batch", &token, &body);
        // The node may refuse a batch without reading it, and close the connection.
        drop(RawConnection::new(address).send(request.as_bytes()).await);
    };
    wait_until("the node is full", TIMEOUT * 4, || async {
        join_all((0..50).map(&send_batch)).await;
        api.metric_sum(1, "flashsale_memory_shortage", "").await == Some(1)
    })
    .await;
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", cluster.node(1).pid())).expect("a process");
    let kib = |field: &str| status.split(field).nth(1)?.split_whitespace().next()?.parse::<u64>().ok();
    let peak_mib = (kib("VmHWM:").expect("a peak") - kib("RssFile:").expect("a size")) >> 10;
    assert!(peak_mib <= LIMIT_MIB, "the node used {peak_mib} MiB");
}
