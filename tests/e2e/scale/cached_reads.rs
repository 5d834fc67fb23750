//! Tests that a gateway serves reads of stock, event streams, statistics, waiting queues and draws.

use std::time::{Duration, SystemTime};

use cluster::{
    ApiRequest, Cluster, ClusterSettings, Product, ReservationRequest, UNIT_PRICE_CENTS,
    confirm_payment_request, wait_until, wait_until_some,
};
use http::Method;
use serde_json::{Value, json};

use crate::e2e::event_streams::EventStream;

const TIMEOUT: Duration = Duration::from_secs(30);
const GATEWAY_NODE_ID: u64 = 4;

async fn poll_gateway_until(cluster: &Cluster, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let request = ApiRequest::get(path).with_admin_token();
    let read = async || cluster.api.try_fetch_json(GATEWAY_NODE_ID, &request).await.filter(&condition);
    wait_until_some("the gateway returns the expected values", TIMEOUT, read).await
}

fn group_access_mode_request(group: &str, body: Value) -> ApiRequest {
    ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).with_admin_token().body(body)
}

/// Creates a draw that closes at once. The test has no source for the public random value that picks the
/// winners, so the draw keeps its final list of entries but never gets a result.
async fn start_draw(cluster: &Cluster) {
    cluster.api.put_product(&Product::new("cap", 1)).await;
    wait_until("the draw is created before it closes", TIMEOUT, async || {
        let closes_at = api_model::whole_seconds_text(SystemTime::now() + Duration::from_secs(2));
        let request =
            group_access_mode_request("cap", json!({ "mode": "draw", "closes_at": closes_at.to_string() }));
        cluster.api.call(1, &request).await.is_success()
    })
    .await;
}

async fn check_queue_and_draw(cluster: &Cluster) {
    let api = &cluster.api;
    api.put_product(&Product::new("hat", 1)).await;
    let create_queue_request =
        group_access_mode_request("hat", json!({ "mode": "queue", "max_active": 1, "paused": true }));
    assert!(api.call(1, &create_queue_request).await.is_success());
    for (waiting_count, buyer) in [(1, "ann"), (2, "bob")] {
        assert!(api.call(1, &ApiRequest::post("/v1/groups/hat/queue").buyer(buyer)).await.is_success());
        for path in ["/v1/stats", "/v1/stats?group=hat"] {
            poll_gateway_until(cluster, path, |stats| stats["sale"]["queue"]["waiting"] == waiting_count)
                .await;
        }
    }
    let queue_entry =
        api.try_fetch_json(GATEWAY_NODE_ID, &ApiRequest::get("/v1/groups/hat/queue").buyer("bob")).await;
    assert_eq!(queue_entry.expect("the gateway finds the buyer")["status"], "waiting");

    let path = "/v1/groups/cap/draw/proof";
    let draw_proof = poll_gateway_until(cluster, path, |_| true).await;
    assert_eq!(api.call(1, &ApiRequest::get(path)).await.body, draw_proof);
}

#[tokio::test]
async fn gateway_serves_cached_reads() {
    let mut cluster =
        Cluster::start(ClusterSettings { gateway_count: 1, ..ClusterSettings::light_load() }).await;
    let (api, address) = (cluster.api.clone(), cluster.ports.http_address(GATEWAY_NODE_ID));
    start_draw(&cluster).await;
    api.put_product(&Product::new("shoe", 10)).await;
    let listed = api
        .try_fetch_json(GATEWAY_NODE_ID, &ApiRequest::get("/v1/products?consistent=true").with_admin_token())
        .await;
    let listed = listed.expect("the gateway lists the products");
    assert_eq!([&listed["data"][0]["id"], &listed["data"][1]["id"]], ["cap", "shoe"]);
    check_queue_and_draw(&cluster).await;

    // The streams must survive when the gateway switches to another node to fill its cache. The gateway uses
    // one of the three nodes, so killing each in turn forces a switch.
    let mut stock_stream = EventStream::open(address, "/v1/products/shoe/stock/stream", "").await;
    for node in 1..=3 {
        cluster.kill(&[node]);
        let (buyer, other_node) = (format!("buyer-{node}"), node % 3 + 1);
        let held =
            api.call(other_node, &ReservationRequest::new("shoe", &buyer, "key").to_api_request()).await;
        stock_stream.wait_for("held", 1).await;
        // The stream URL contains an access token that another node signed, and the gateway must accept it.
        let mut reservation_stream = EventStream::open(address, held.str_field("stream_url"), "").await;
        reservation_stream.wait_for("status", "held").await;
        assert!(
            api.call(other_node, &confirm_payment_request(held.str_field("id"), &buyer)).await.is_success()
        );
        reservation_stream.wait_for("status", "paid").await;
        stock_stream.wait_for("sold", node).await;
        cluster.start_and_wait(&[node]).await;
    }

    // A restarted gateway reports ready only once it has cached every product, so its first statistics must
    // be complete.
    cluster.kill(&[GATEWAY_NODE_ID]);
    cluster.start_node(GATEWAY_NODE_ID);
    wait_until("the gateway is ready", TIMEOUT, async || api.is_ready(GATEWAY_NODE_ID).await).await;
    let stats = api
        .try_fetch_json(GATEWAY_NODE_ID, &ApiRequest::get("/v1/stats").with_admin_token())
        .await
        .expect("statistics");
    assert_eq!(stats["sale"]["products"], 3);
    poll_gateway_until(&cluster, "/v1/stats?group=shoe", |stats| {
        stats["sale"]["revenue"][0]["amount"] == 3 * UNIT_PRICE_CENTS
    })
    .await;
}
