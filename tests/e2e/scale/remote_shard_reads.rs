//! Tests that a node can serve data from shards of which it has no replica. Covers order and reservation
//! lists, events, archived orders, buyer erasure, audits and webhook delivery status.

use std::future::IntoFuture;

use axum::Router;
use axum::http::StatusCode;
use cluster::{
    ApiRequest, ClusterSettings, NODE_IDS, assert_no_violations, invariants, refund_request, wait_until,
};
use serde_json::{Value, json};

use crate::e2e::archive::backdated_sale::{BackdatedSale, TIMEOUT, id_of};

const GATEWAY_NODE_ID: u64 = 4;
const BUYERS: [&str; 3] = ["alice", "dora", "bob"];

/// Starts a webhook receiver that answers every request with 503, and returns its URL.
async fn start_failing_webhook() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let app = Router::new().fallback(|| async { StatusCode::SERVICE_UNAVAILABLE });
    drop(tokio::spawn(axum::serve(listener, app).into_future()));
    url
}

/// Archives the product `shoe`, and waits until its orders are in archive files. Only old orders are
/// archived. The sale ran with the clocks set two days back, so this restarts the cluster at the real time.
/// It also starts the gateway node, which stores no shard.
async fn archive_shoes(sale: &mut BackdatedSale, expected_order_count: u64) {
    sale.send_expecting_success(
        &ApiRequest::post("/v1/products/shoe/archive").with_admin_token().idempotency_key("archive"),
    )
    .await;
    sale.cluster.kill(&NODE_IDS);
    NODE_IDS.into_iter().for_each(|node| sale.cluster.clock(node).set_offset_ms(0));
    sale.cluster.start_all().await;
    wait_until("the orders are archived", TIMEOUT, || async {
        let mut sum = 0;
        for node in NODE_IDS {
            sum += sale.cluster.api.metric_sum(node, "flashsale_archive_orders", "").await.unwrap_or(0);
        }
        sum == expected_order_count
    })
    .await;
}

async fn list_sorted_ids(sale: &BackdatedSale, node: u64, request: ApiRequest) -> Vec<String> {
    let mut ids: Vec<_> =
        sale.list_all_pages(node, &request).await.iter().map(|item| id_of(item).to_owned()).collect();
    ids.sort();
    ids
}

fn sorted<'a>(ids: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let mut ids: Vec<_> = ids.into_iter().cloned().collect();
    ids.sort();
    ids
}

/// Each storage node holds one shard. The stock of the product `shoe` is split into three shares (lanes), one
/// per shard. Each of the three buyers reserves from a different lane.
#[tokio::test]
async fn node_serves_reads_of_shards_that_it_does_not_store() {
    let webhook_url = Some(start_failing_webhook().await);
    let mut sale = BackdatedSale::prepare(ClusterSettings {
        replica_count: Some(1),
        gateway_count: 1,
        webhook_url,
        ..ClusterSettings::default()
    });
    sale.cluster.start_and_wait(&NODE_IDS).await;
    sale.put_product("shoe", json!({ "lanes": 3 })).await;
    sale.put_product("hat", json!({})).await;
    let (mut shoe_order_ids, mut hat_order_ids) = (Vec::new(), Vec::new());
    for (number, buyer) in BUYERS.into_iter().cycle().take(6).enumerate() {
        shoe_order_ids.push(sale.buy("shoe", buyer, &format!("shoe-{number}")).await);
        if buyer == "bob" {
            hat_order_ids.push(sale.buy("hat", buyer, &format!("hat-{number}")).await);
        }
    }
    let admin_get_request = |path: &str| ApiRequest::get(path).with_admin_token();
    let reservation_ids =
        list_sorted_ids(&sale, 1, admin_get_request("/v1/products/shoe/reservations")).await;
    assert_eq!(reservation_ids.len(), 6);
    assert_eq!(
        list_sorted_ids(&sale, 2, admin_get_request("/v1/reservations?group=shoe")).await,
        reservation_ids
    );

    archive_shoes(&mut sale, 6).await;
    let orders = sale.all_orders(1).await;
    assert!(orders.is_sorted_by(|a, b| a["created_at"].as_str() >= b["created_at"].as_str()), "{orders:?}");
    let events = sale.cluster.fetch_all_events(1).await.expect("node 1 serves the events");
    assert!(
        shoe_order_ids.iter().all(|id| events.iter().any(|event| event["data"]["id"] == **id)),
        "{events:?}"
    );
    for node in [2, GATEWAY_NODE_ID] {
        assert_eq!(sale.all_orders(node).await, orders);
        assert_eq!(
            list_sorted_ids(&sale, node, admin_get_request("/v1/orders")).await,
            sorted(shoe_order_ids.iter().chain(&hat_order_ids))
        );
        assert_eq!(
            list_sorted_ids(&sale, node, admin_get_request("/v1/products/shoe/orders")).await,
            sorted(&shoe_order_ids)
        );
        assert_eq!(
            list_sorted_ids(&sale, node, admin_get_request("/v1/orders").buyer("dora")).await,
            sorted([&shoe_order_ids[1], &shoe_order_ids[4]])
        );
        assert_eq!(
            list_sorted_ids(&sale, node, admin_get_request("/v1/orders?search=bob@example.com")).await,
            sorted([&shoe_order_ids[2], &shoe_order_ids[5]].into_iter().chain(&hat_order_ids))
        );
        for id in &shoe_order_ids {
            assert!(
                orders.contains(&sale.read_from(node, &admin_get_request(&format!("/v1/orders/{id}"))).await)
            );
        }
        let node_events = sale.cluster.fetch_all_events(node).await.expect("the node serves the events");
        assert!(events.iter().all(|event| node_events.contains(event)), "{node_events:?}");
    }

    let api = &sale.cluster.api;
    assert!(
        api.call(GATEWAY_NODE_ID, &refund_request(&shoe_order_ids[1], "late", json!({ "amount": 100 })))
            .await
            .is_success()
    );
    sale.cluster.run_cli(&[GATEWAY_NODE_ID], "buyer erase alice").await.assert_success();
    for path in ["/v1/orders?limit=100", "/v1/events?limit=100"] {
        let page = sale.read_from(GATEWAY_NODE_ID, &admin_get_request(path)).await.to_string();
        assert!(!page.contains("alice") && page.contains("dora"), "{page}");
    }

    let audit = sale.read_from(GATEWAY_NODE_ID, &admin_get_request("/v1/audit?product_id=shoe")).await;
    assert_no_violations(&invariants::audit_mismatches::violations(GATEWAY_NODE_ID, &audit));
    let rows = audit["products"].as_array().expect("JSON array");
    let counts = |row: &Value| ["total", "available", "sold", "orders"].map(|name| row[name].as_u64());
    assert_eq!(Vec::from_iter(rows.iter().map(counts)), [[100, 94, 6, 6].map(Some)]);

    let fetch_webhook_cursors = async || {
        let status = sale.read_from(GATEWAY_NODE_ID, &admin_get_request("/v1/sinks")).await;
        let shards = status["sinks"][0]["shards"].as_array().expect("JSON array");
        Vec::from_iter(shards.iter().map(|shard| shard["cursor"].as_u64().expect("a number")))
    };
    let cursors_before = fetch_webhook_cursors().await;
    let skip_to_now_request =
        ApiRequest::post("/v1/sinks/shop/replay").with_admin_token().body(json!({ "from": "now" }));
    assert_eq!(api.call(GATEWAY_NODE_ID, &skip_to_now_request).await.status, 202);
    let cursors_after = fetch_webhook_cursors().await;
    assert!(
        cursors_before.len() == 3
            && cursors_before.iter().zip(&cursors_after).all(|(before, after)| before < after),
        "{cursors_before:?} {cursors_after:?}"
    );

    // `shoe` has a lane on every shard, so the backup downloads all shards as one consistent set of
    // snapshots. Also test the endpoint that returns the snapshot of a single shard.
    sale.cluster.run_cli(&[GATEWAY_NODE_ID], "backup --out backup").await.assert_success();
    let snapshot =
        api.client.send_for_text(GATEWAY_NODE_ID, &admin_get_request("/v1/cluster/shards/0/snapshot")).await;
    assert!(snapshot.is_some_and(|snapshot| !snapshot.is_empty()));

    // Lose the shard that has the first lane of `shoe`.
    let (lost_shard, lost_node) = (sale.cluster.shard_of("shoe"), sale.cluster.leader_of("shoe").await);
    sale.cluster.kill(&[lost_node]);
    let all_order_ids = [&shoe_order_ids[..], &hat_order_ids].concat();
    for (filter, ids) in
        [("", &all_order_ids), ("--group shoe", &shoe_order_ids), ("--product shoe", &shoe_order_ids)]
    {
        let command = format!("order export --partial {filter}");
        let export = sale.cluster.run_cli(&[lost_node, GATEWAY_NODE_ID], &command).await;
        export.assert_success();
        assert!(export.stderr.contains(&format!("without a quorum: {lost_shard};")), "{}", export.stderr);
        for id in ids {
            let is_lost = id.parse::<engine::OrderId>().expect("an order id").shard().0 == lost_shard;
            assert_eq!(export.stdout.contains(id), !is_lost, "{command}: {id} in {}", export.stdout);
        }
    }
}
