//! Tests that reads, lists, exports and purchase limits give the same results after orders are archived.

use cluster::invariants::wait_until_caught_up;
use cluster::{ApiRequest, ClusterSettings, NODE_IDS, list_orders};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

use super::backdated_sale::{BackdatedSale, id_of};

#[tokio::test]
async fn order_reads_are_unchanged_by_archiving() {
    let mut sale = BackdatedSale::start(ClusterSettings::light_load()).await;
    // Interleave the orders of four products. The first three will be archived, each in its own file. The
    // fourth stays on sale.
    let products = ["shoe.41", "shoe.42", "hat", "running"];
    for product in products {
        sale.put_product(product, json!({})).await;
    }
    let mut orders = Vec::new();
    for (number, buyer) in ["ann", "bob", "ann", "cy", "ann"].into_iter().cycle().take(16).enumerate() {
        orders.push(sale.buy(products[number % 4], buyer, &number.to_string()).await);
    }
    let older_refund = sale
        .send_expecting_success(&cluster::refund_request(&orders[0], "first", json!({ "amount": 100 })))
        .await;
    let newer_refund = sale
        .send_expecting_success(&cluster::refund_request(&orders[0], "second", json!({ "amount": 200 })))
        .await;
    let read_paths = [
        format!("/v1/orders/{}", orders[0]),
        format!("/v1/orders/{}/refunds", orders[0]),
        format!("/v1/orders/{}/refunds?limit=1", orders[0]),
        format!("/v1/orders/{}/refunds?after={}", orders[0], id_of(&newer_refund)),
        format!("/v1/refunds/{}", id_of(&older_refund)),
    ];
    let before = read_order_lists_and_paths(&sale, 1, &read_paths).await;
    assert_eq!(before[0].as_array().map(Vec::len), Some(16));
    let export = sale.cluster.run_cli(&NODE_IDS, "order export").await.stdout;
    assert_eq!(export.lines().count(), 17, "{export}");

    sale.archive_and_advance_clocks(&products[..3], 12).await;
    for node in NODE_IDS {
        assert_eq!(read_order_lists_and_paths(&sale, node, &read_paths).await, before, "node {node}");
    }
    assert_eq!(sale.cluster.run_cli(&NODE_IDS, "order export").await.stdout, export);
    assert_eq!(sale.send(&ApiRequest::get(&read_paths[0]).buyer("ann")).await.status, 200);
    assert_eq!(sale.send(&ApiRequest::get(&read_paths[0]).buyer("bob")).await.status, 404);
    // The archive's index stores only part of each order id. Change a real id outside that part, to get an
    // unknown id that the index still matches.
    let (head, tail) = orders[0].split_at(24);
    let unknown_id = format!("{head}{}{}", if tail.starts_with('0') { '1' } else { '0' }, &tail[1..]);
    assert_eq!(
        sale.send(&ApiRequest::get(format!("/v1/orders/{unknown_id}")).with_admin_token()).await.status,
        404
    );
    assert_eq!(sale.send(&cluster::refund_request(&unknown_id, "unknown", json!({}))).await.status, 404);
    sale.assert_clean_audit().await;

    // Paging must continue correctly if orders leave the archive between two pages. Returning a purchased
    // item moves its order back into memory, so do that for the orders on both sides of a page break.
    let ids: Vec<_> = before[0].as_array().expect("JSON array").iter().map(id_of).collect();
    for id in &ids[5..7] {
        sale.send_expecting_success(&cluster::return_units_request(id, id, 1)).await;
    }
    let next_page = sale.get(&format!("/v1/orders?limit=100&consistent=true&after={}", ids[5])).await;
    assert_eq!(Vec::from_iter(next_page["data"].as_array().expect("JSON array").iter().map(id_of)), ids[6..]);
}

async fn read_order_lists_and_paths(sale: &BackdatedSale, node: u64, read_paths: &[String]) -> Vec<Value> {
    let list_requests = [
        ApiRequest::get("/v1/orders").with_admin_token(),
        ApiRequest::get("/v1/orders").buyer("ann"),
        ApiRequest::get("/v1/orders?group=shoe").buyer("ann"),
        ApiRequest::get("/v1/orders?group=shoe").with_admin_token(),
        ApiRequest::get("/v1/orders?status=partially_refunded").with_admin_token(),
        ApiRequest::get("/v1/orders?reference=cart-5").with_admin_token(),
        ApiRequest::get("/v1/products/hat/orders").with_admin_token(),
    ];
    let mut results = Vec::new();
    for list in &list_requests {
        let orders = sale.list_all_pages(node, list).await;
        assert!(!orders.is_empty(), "{list:?}");
        results.push(orders.into());
    }
    for path in read_paths {
        results.push(sale.read_from(node, &ApiRequest::get(path).with_admin_token()).await);
    }
    results
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn order_list_is_unchanged_when_archived_into_several_files() {
    const ORDER_COUNT: u64 = engine::limits::ARCHIVE_FILE_ORDERS_MAX as u64 + 50;
    let mut sale = BackdatedSale::start(ClusterSettings::default()).await;
    let free_product =
        json!({ "stock": ORDER_COUNT, "payment": "none", "price": { "amount": 0, "currency": "usd" } });
    sale.put_product("ticket", free_product).await;
    // Concurrent requests are committed together, so many orders get the same creation time.
    let buy = async |number: u64| {
        let request = ApiRequest::post("/v1/products/ticket/purchases").buyer(format!("buyer-{number}"));
        sale.send_expecting_success(&request.idempotency_key("buy").body(json!({ "quantity": 1 }))).await;
    };
    stream::iter(0..ORDER_COUNT).for_each_concurrent(50, buy).await;
    wait_until_caught_up(&sale.cluster).await;
    let before = list_order_ids(&sale).await;
    assert_eq!(before.len() as u64, ORDER_COUNT);

    sale.archive_and_advance_clocks(&["ticket"], ORDER_COUNT).await;
    assert_eq!(sale.archive_files(1, "ticket").len(), 2);
    assert!(list_order_ids(&sale).await == before, "the list changed");
    assert_eq!(sale.list_all_pages(2, &ApiRequest::get("/v1/orders").buyer("buyer-7")).await.len(), 1);
}

async fn list_order_ids(sale: &BackdatedSale) -> Vec<String> {
    let orders = list_orders(&sale.cluster.api, 1, "ticket").await.expect("the node responds");
    orders.into_iter().map(|order| order.id).collect()
}

#[tokio::test]
async fn archived_orders_count_against_buyer_limit_of_product_group() {
    let mut sale = BackdatedSale::start(ClusterSettings::light_load()).await;
    for product in ["tour.early", "tour.late"] {
        sale.put_product(product, json!({ "max_per_buyer": 1, "max_per_buyer_in_group": 1 })).await;
    }
    let order = sale.buy("tour.early", "ann", "early").await;
    sale.archive_and_advance_clocks(&["tour.early"], 1).await;

    assert_eq!(sale.reserve("tour.late", "ann", "refused").await.str_field("code"), "limit_reached");
    sale.send_expecting_success(&cluster::refund_request(&order, "refund", json!({ "restock": true }))).await;
    assert_eq!(sale.reserve("tour.late", "ann", "granted").await.status, 201);
    sale.assert_clean_audit().await;
}
