//! Tests that a real cluster keeps its orders and stock up to date in PostgreSQL.

use std::collections::BTreeSet;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, confirm_payment_request,
    wait_until, wait_until_empty,
};
use serde_json::{Value, json};
use tokio_postgres::Client;

use super::WAIT_TIMEOUT;
use super::server::{PASSWORD, PostgresServer, query_as_text};

/// Sells one unit of each product to each buyer whose number is in `buyers`.
async fn sell(cluster: &Cluster, products: &[Product], buyers: std::ops::Range<u32>) {
    let node = cluster.running_nodes()[0];
    for buyer in buyers.map(|number| format!("buyer-{number}")) {
        for Product { id, .. } in products {
            let request = ReservationRequest::new(id, &buyer, format!("{id}-{buyer}")).to_api_request();
            let request = request.body(json!({ "quantity": 1, "metadata": { "name": buyer } }));
            let hold = cluster.api.call(node, &request).await;
            assert!(hold.is_success(), "{hold:?}");
            let paid = cluster.api.call(node, &confirm_payment_request(hold.str_field("id"), &buyer)).await;
            assert!(paid.is_success(), "{paid:?}");
        }
    }
}

/// Waits until the table `orders` has the same `count` orders as the API, with the same values.
async fn wait_for_orders(cluster: &Cluster, db: &Client, count: usize) {
    const FIELDS: &str = "id reservation_id product_id buyer_id quantity amount currency reference payment_id \
        status capture refunded_amount sku metadata charges returned_quantity captured_amount";
    let fields =
        |order: &Value| Value::from_iter(FIELDS.split(' ').map(|name| order[name].clone())).to_string();
    wait_until_empty("PostgreSQL has the orders of the API", WAIT_TIMEOUT, async || {
        let request = ApiRequest::get("/v1/orders?limit=100").with_admin_token();
        let listed = cluster.api.call(cluster.running_nodes()[0], &request).await.body;
        let listed: BTreeSet<_> = listed["data"].as_array().expect("a list").iter().map(fields).collect();
        let rows =
            db.query("SELECT to_json(orders)::text FROM flashsale.orders", &[]).await.unwrap_or_default();
        let stored =
            rows.iter().map(|row| fields(&serde_json::from_str(row.get(0)).expect("JSON"))).collect();
        let wrong_count = (listed.len() != count).then(|| format!("the API lists {} orders", listed.len()));
        listed.symmetric_difference(&stored).cloned().chain(wrong_count).collect()
    })
    .await;
}

/// Waits until the SQL view `stock` has the `expected` row for `product`, written as `total|available|sold`.
async fn wait_for_stock(db: &Client, product: &str, expected: &str) {
    let sql = format!("SELECT total, available, sold FROM flashsale.stock WHERE product_id = '{product}'");
    wait_until_empty(&format!("the stock is {expected}"), WAIT_TIMEOUT, async || {
        let stock = query_as_text(db, &sql).await;
        if stock == expected { Vec::new() } else { vec![stock] }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn sink_added_later_stays_in_sync_through_failover_erasure_and_replay() {
    let server = PostgresServer::start().await;
    let (mut cluster, db) =
        (Cluster::start(ClusterSettings::light_load()).await, server.connect_as_admin().await);
    let products = [0, 1, 2].map(|shard| Product::on_shard(shard, "shoe", 100));
    for (product, lane_count) in products.iter().zip([1, 1, 3]) {
        let response = cluster.api.put_product_with_fields(product, json!({ "lanes": lane_count })).await;
        assert!(response.is_success(), "{response:?}");
    }
    let multi_lane_id = &products[2].id;
    sell(&cluster, &products, 0..5).await;

    let config = std::fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let sink = format!("[[sink]]\nname = \"reports\"\ntype = \"postgres\"\nurl = \"{}\"\n", server.url());
    std::fs::write(cluster.config_path(), format!("{config}\n{sink}")).expect("the configuration is written");
    cluster.kill(&NODE_IDS);
    cluster.start_and_wait(&NODE_IDS).await;
    wait_for_orders(&cluster, &db, 15).await;
    wait_for_stock(&db, multi_lane_id, "100|95|5").await;
    let restock = ApiRequest::post(format!("/v1/products/{multi_lane_id}/stock-adjustments"))
        .with_admin_token()
        .idempotency_key("restock");
    assert!(cluster.api.call(1, &restock.body(json!({ "delta": 10, "reason": "found" }))).await.is_success());

    // Kill the shard leader in the middle of a PostgreSQL transaction. The table lock keeps the leader's
    // write waiting until then.
    query_as_text(&db, "BEGIN; LOCK flashsale.orders").await;
    sell(&cluster, &products, 5..10).await;
    let leader = cluster.leader_of(&products[0].id).await;
    cluster.kill(&[leader]);
    query_as_text(&db, "COMMIT").await;
    sell(&cluster, &products, 10..15).await;
    wait_for_orders(&cluster, &db, 45).await;
    wait_for_stock(&db, multi_lane_id, "110|95|15").await;
    cluster.start_and_wait(&[leader]).await;

    for Product { id, .. } in &products {
        cluster.run_cli(&NODE_IDS, &format!("product archive {id}")).await.assert_success();
    }
    cluster.run_cli(&NODE_IDS, "buyer erase buyer-3").await.assert_success();
    let erased_count_sql =
        "SELECT count(*) FROM flashsale.reservations WHERE buyer_id = '[erased]' AND metadata = '{}'";
    wait_until("the buyer is erased", WAIT_TIMEOUT, async || {
        query_as_text(&db, erased_count_sql).await == "3"
    })
    .await;
    wait_for_orders(&cluster, &db, 45).await;

    query_as_text(&db, "DROP TABLE flashsale.orders CASCADE").await;
    cluster.run_cli(&NODE_IDS, "sink replay reports --from oldest").await.assert_success();
    wait_for_orders(&cluster, &db, 45).await;
    wait_for_stock(&db, multi_lane_id, "110|95|15").await;
    let buyer_traces_sql = "SELECT count(*) FROM flashsale.orders WHERE orders::text LIKE '%\"buyer-3\"%' OR buyer_id = 'buyer-3'";
    assert_eq!(query_as_text(&db, buyer_traces_sql).await, "0");
    assert!(cluster.nodes.iter().all(|node| node.count_in_log(PASSWORD) == 0));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_restore_under_one_name_delivers_all_its_orders() {
    let server = PostgresServer::start().await;
    let mut cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() }).await;
    let (db, products) = (server.connect_as_admin().await, [Product::new("shoe", 100)]);
    cluster.api.put_product(&products[0]).await;
    sell(&cluster, &products, 0..1).await;
    cluster.run_cli(&[1], "backup --out backup").await.assert_success();
    let config = std::fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let config = config.replace("name = \"test\"", "name = \"second\"");
    let sink = format!("[[sink]]\nname = \"reports\"\ntype = \"postgres\"\nurl = \"{}\"\n", server.url());
    std::fs::write(cluster.config_path(), format!("{config}\n{sink}")).expect("the configuration is written");

    let current_and_discarded = "SELECT count(*) FILTER (WHERE orders.cluster = writer.cluster) || '|' ||
        count(*) FILTER (WHERE orders.cluster <> writer.cluster) FROM flashsale.orders, flashsale.writer";
    for (buyers, expected) in [(10..12, "3|0"), (20..25, "6|2")] {
        cluster.wipe(&[1]);
        cluster
            .run_cli(&[1], "restore --from backup --config cluster.toml --no-paused")
            .await
            .assert_success();
        cluster.start_and_wait(&[1]).await;
        sell(&cluster, &products, buyers).await;
        wait_until_empty(&format!("the order counts are {expected}"), WAIT_TIMEOUT, async || {
            let row = db.query_one(current_and_discarded, &[]).await;
            let counts = row.map_or_else(|error| error.to_string(), |row| row.get(0));
            if counts == expected { Vec::new() } else { vec![counts] }
        })
        .await;
    }
    wait_for_stock(&db, "shoe", "100|94|6").await;

    let manual = include_str!("../../../docs/integrate/postgres.md");
    let blocks = manual.split("\n```sql\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut results = Vec::new();
    for query in blocks {
        results.push(query_as_text(&db, query).await);
    }
    let [revenue, discarded, stock] = &results[..] else { panic!("unexpected queries: {results:?}") };
    assert!(revenue.starts_with("shoe|usd|6|"), "{revenue}");
    assert_eq!((discarded.lines().count(), stock.as_str()), (2, "shoe|100|94|0|6"));
}
