//! Tests that `GET /v1/stats` on any node reports on the whole cluster, even when other nodes fail.

use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, Product, ReservationRequest, UNIT_PRICE_CENTS,
    confirm_payment_request, wait_until, wait_until_some,
};
use http::Method;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Polls `node` until its statistics satisfy `condition`. Every poll must succeed.
async fn poll_stats_until(
    cluster: &Cluster,
    node: u64,
    query: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let request = ApiRequest::get(format!("/v1/stats{query}")).with_admin_token();
    wait_until_some("the statistics have the expected values", TIMEOUT, async || {
        let response = cluster.api.client.send(node, &request).await.expect("the node responds");
        assert_eq!(response.status, 200, "{response:?}");
        Some(response.body).filter(&condition)
    })
    .await
}

/// Returns the value at `pointer` in each item of `list`.
fn field_of_each(list: &Value, pointer: &str) -> Value {
    list.as_array().expect("an array").iter().map(|item| json!(item.pointer(pointer))).collect()
}

/// Creates three product groups: one with a buyer waiting in its queue, one with an entry in its draw, and
/// one whose product is archived.
async fn add_queue_draw_and_archived_groups(cluster: &Cluster) {
    for id in ["bag", "cap", "hat"] {
        cluster.api.put_product(&Product::new(id, 1)).await;
    }
    let access_mode_request =
        |group| ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).with_admin_token();
    for request in [
        access_mode_request("hat").body(json!({ "mode": "queue", "max_active": 1, "paused": true })),
        ApiRequest::post("/v1/groups/hat/queue").buyer("ann"),
        access_mode_request("cap").body(json!({ "mode": "draw", "closes_at": "2100-01-01T00:00:00Z" })),
        ApiRequest::post("/v1/groups/cap/draw/entries").buyer("ann").body(json!({ "product_id": "cap" })),
        ApiRequest::post("/v1/products/bag/archive").with_admin_token().idempotency_key("archive"),
    ] {
        let response = cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{response:?}");
    }
}

/// Reserves one unit through node 1, two through node 2 and three through node 3, and pays for one
/// reservation per node. A fourth request to node 3 is refused as sold out.
async fn sell_shoes(cluster: &Cluster) {
    cluster.api.put_product(&Product::new("shoe.41", 6)).await;
    cluster.api.put_product(&Product::new("shoe.42", 4)).await;
    for (node, number) in [(1, 0), (2, 0), (2, 1), (3, 0), (3, 1), (3, 2), (3, 3)] {
        let buyer = format!("buyer-{node}-{number}");
        let request = ReservationRequest::new("shoe.41", &buyer, "key").to_api_request();
        let response = cluster.api.client.send(node, &request).await.expect("the node responds");
        assert_eq!(response.status, if number < 3 { 201 } else { 409 }, "{response:?}");
        if number == 0 {
            assert!(
                cluster
                    .api
                    .call(node, &confirm_payment_request(response.str_field("id"), &buyer))
                    .await
                    .is_success()
            );
        }
    }
}

#[tokio::test]
async fn any_node_reports_cluster_wide_stats() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    add_queue_draw_and_archived_groups(&cluster).await;
    sell_shoes(&cluster).await;

    for node in 1..=3 {
        let is_complete = |stats: &Value| {
            stats["not_reached"] == json!([])
                && stats["sale"]["stock"] == json!({ "total": 13, "available": 7, "held": 3, "sold": 3 })
                && stats["sale"]["queue"]["waiting"] == 1
                && stats["groups"][3]["status"] == "archived"
                && stats["sale"]["draw"] == json!({ "entries": 1, "winners": 0 })
        };
        let stats = poll_stats_until(&cluster, node, "", is_complete).await;
        assert_eq!(stats["answered_by"], node);
        let expected_request_counts =
            json!([{ "granted": 1 }, { "granted": 2 }, { "granted": 3, "sold_out": 1 }]);
        assert_eq!(field_of_each(&stats["nodes"], "/attempts"), expected_request_counts);
        let buckets: Vec<Vec<u64>> =
            serde_json::from_value(field_of_each(&stats["nodes"], "/latency_buckets")).expect("counts");
        assert_eq!(Vec::from_iter(buckets.iter().map(|counts| counts.iter().sum::<u64>())), [1, 2, 4]);
        let groups =
            ["/group", "/mode", "/status", "/products"].map(|field| field_of_each(&stats["groups"], field));
        let expected = json!([
            ["shoe", "cap", "hat", "bag"],
            ["open", "draw", "queue", "open"],
            ["open", "open", "open", "archived"],
            [2, 1, 1, 1],
        ]);
        assert_eq!(json!(groups), expected);
    }
    let unknown_group_response =
        cluster.api.call(1, &ApiRequest::get("/v1/stats?group=sock").with_admin_token()).await;
    assert_eq!(unknown_group_response.status, 404);

    // Node 2 hangs with its connections open, which leaves node 1 without a quorum.
    cluster.kill(&[3]);
    cluster.pause(2);
    let is_alone = |stats: &Value| stats["not_reached"] == json!([2, 3]);
    let mut stats = poll_stats_until(&cluster, 1, "?group=shoe", is_alone).await;
    assert_eq!(field_of_each(&stats["nodes"], "/id"), json!([1]));
    stats["sale"].as_object_mut().expect("an object").remove("read_at");
    let expected_shoe_stats = json!({
        "products": 2,
        "stock": { "total": 10, "available": 4, "held": 3, "sold": 3 },
        "reservations": { "held": 3, "paying": 0, "paid": 3, "expired": 0, "cancelled": 0 },
        "orders": { "confirmed": 3, "partially_refunded": 0, "refunded": 0, "cancelled": 0 },
        "revenue": [{ "currency": "usd", "amount": 3 * UNIT_PRICE_CENTS, "refunded": 0 }],
        "queue": null, "waitlisted": 0, "draw": null,
    });
    assert_eq!(stats["sale"], expected_shoe_stats);
    poll_stats_until(&cluster, 1, "?group=hat", |stats| stats["sale"]["queue"]["waiting"] == 1).await;
    cluster.resume(2);
    poll_stats_until(&cluster, 1, "", |stats| stats["not_reached"] == json!([3])).await;
}

#[tokio::test]
async fn shared_quota_counts_once_in_what_can_be_bought() {
    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    cluster.start_all().await;
    for id in ["gig.a", "gig.b", "gig.shirt"] {
        cluster.api.put_product(&Product::new(id, 10)).await;
    }
    cluster.run_cli(&[1], "quota set gig room --capacity 3 --products gig.a,gig.b").await.assert_success();
    let shows_room = async || {
        let stats =
            cluster.api.call(1, &ApiRequest::get("/v1/stats?group=gig").with_admin_token()).await.body;
        [&stats["sale"], &stats["groups"][0]]
            .iter()
            .all(|it| it["stock"]["available"] == 30 && it["stock"]["buyable"] == 13)
    };
    wait_until("the statistics show the quota", Duration::from_secs(60), shows_room).await;
    let list = cluster.run_cli(&[1], "product list").await.stdout;
    let column = list.lines().filter_map(|line| line.split_whitespace().nth_back(1));
    assert_eq!(Vec::from_iter(column), ["buyable", "3", "3", "10"]);
}
