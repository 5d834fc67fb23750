//! Tests a cluster in which one node is short of memory.

use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, Product, RawConnection, ReservationRequest, SERVICE_TOKEN,
    confirm_payment_request, raw_request, wait_until,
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

fn restart_with_limit(cluster: &mut Cluster, node: u64, limit: &str) {
    cluster.node(node).kill();
    cluster.node(node).set_env(MEMORY_LIMIT_ENV, limit);
    cluster.start_node(node);
}

#[tokio::test]
async fn others_sell_without_a_node_that_is_short_of_memory_until_the_quorum_needs_it() {
    let mut cluster =
        Cluster::start(ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() }).await;
    cluster.api.put_product(&Product::new("shoe", 100_000)).await;
    cluster.api.put_product(&Product::new("hat", 0)).await;

    // Node 1 is the preferred leader.
    restart_with_limit(&mut cluster, 1, "1MiB");
    for node in [2, 3] {
        cluster.node(node).wait_for_log("going on without a node that is short of memory").await;
    }
    wait_for_reserve_status(&cluster, 1, 201).await;
    let first_request = ReservationRequest::new("shoe", "ann", "first").to_api_request();
    let hold = cluster.api.call(1, &first_request).await;
    assert_eq!(hold.str_field("status"), "held");

    wait_until("node 1 applies nothing, and says why", TIMEOUT, async || {
        wait_for_reserve_status(&cluster, 1, 201).await;
        let response = cluster.api.client.send(1, &ApiRequest::get("/readyz")).await;
        response.is_ok_and(|response| format!("{:?}", response.body).contains("short of memory"))
    })
    .await;
    assert_eq!(cluster.api.metric_sum(1, "flashsale_memory_shortage", "").await, Some(1));
    assert_eq!(cluster.api.metric_sum(2, "flashsale_memory_shortage", "").await, Some(0));
    let status = cluster.run_cli(&[2], "cluster status").await;
    assert!(status.stdout.contains("node 1 is degraded: it is short of memory"), "{status:?}");

    let token = cluster.run_cli(&[2], "token create Desk --role viewer").await.stdout.leak().trim();
    let token_has_status = async |status| {
        let request = ApiRequest::get("/v1/cluster").bearer_token(token);
        cluster.api.client.send(1, &request).await.is_ok_and(|response| response.status == status)
    };
    wait_until("node 1 knows the token", TIMEOUT, || token_has_status(200)).await;
    cluster.run_cli(&[2], "token revoke Desk").await.assert_success();
    wait_until("node 1 refuses the token", TIMEOUT, || token_has_status(401)).await;

    // A hung node stays connected for a while, so the leader must notice that it stores nothing.
    let leader = cluster.leader_of("shoe").await;
    let other = 5 - leader;
    cluster.pause(other);
    wait_for_reserve_status(&cluster, leader, 503).await;
    assert_eq!(cluster.api.call(leader, &first_request).await.str_field("id"), hold.str_field("id"));
    let sold_out = ReservationRequest::new("hat", "ann", "second").to_api_request();
    assert_eq!(cluster.api.call(leader, &sold_out).await.str_field("code"), "sold_out");
    let payment = confirm_payment_request(hold.str_field("id"), "ann");
    assert_eq!(cluster.api.call(leader, &payment).await.str_field("status"), "paid");

    restart_with_limit(&mut cluster, 1, "0");
    wait_for_reserve_status(&cluster, 1, 201).await;
    let used_bytes = cluster.api.metric_sum(1, "flashsale_memory_used_bytes", "").await.expect("a metric");
    assert!((1 << 20..cluster.node(1).memory_bytes() * 2).contains(&used_bytes), "{used_bytes}");
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn running_node_follows_its_cgroup_limit() {
    if cluster::SmallDisk::should_skip_test() {
        return;
    }
    // Only the node sees this stand-in for the cgroup file system.
    let cgroups = cluster::SmallDisk::mount("/sys/fs/cgroup".as_ref(), "1m");
    std::fs::create_dir(cgroups.path("memory")).expect("directory is created");
    let set_limit = |bytes: u64| {
        for name in ["memory.max", "memory/memory.limit_in_bytes"] {
            std::fs::write(cgroups.path("new"), bytes.to_string()).expect("file is written");
            std::fs::rename(cgroups.path("new"), cgroups.path(name)).expect("file is renamed");
        }
    };
    set_limit(1 << 20);

    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    cluster.node(1).set_wrapper_command(cgroups.wrapper_command());
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 100_000)).await;
    wait_for_reserve_status(&cluster, 1, 503).await;

    set_limit(1 << 30);
    wait_for_reserve_status(&cluster, 1, 201).await;
    assert_eq!(cluster.api.metric_sum(1, "flashsale_memory_limit_bytes", "").await, Some(1 << 30));

    set_limit(1 << 20);
    wait_for_reserve_status(&cluster, 1, 503).await;
}

#[tokio::test]
async fn node_that_is_short_of_memory_leads_if_it_must_and_then_hands_over() {
    let mut cluster = Cluster::prepare(ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() });
    cluster.node(1).set_env(MEMORY_LIMIT_ENV, "1MiB");
    cluster.node(3).set_env(MEMORY_LIMIT_ENV, "1MiB");
    cluster.start_all().await;
    cluster.kill(&[2]);
    cluster.api.put_product(&Product::new("shoe", 100_000)).await;
    wait_for_reserve_status(&cluster, 1, 503).await;

    // Only node 1 is running and has the product, so only it can win.
    cluster.kill(&[3]);
    cluster.start_node(2);
    wait_until("node 2 leads", TIMEOUT, async || cluster.api.leaders(1).await == [Some(2)]).await;

    cluster.node(3).set_env(MEMORY_LIMIT_ENV, "0");
    cluster.start_node(3);
    wait_for_reserve_status(&cluster, 1, 201).await;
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
