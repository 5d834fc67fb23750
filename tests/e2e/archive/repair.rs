//! Tests that a node recovers its archive after a restart, after file damage, and when it replaces another
//! node.

use std::path::Path;

use cluster::{ApiRequest, ClusterSettings, NODE_IDS, wait_until};
use serde_json::{Value, json};

use super::backdated_sale::{BackdatedSale, TIMEOUT, id_of};

/// Starts a sale and moves its orders into one archive file. Returns the sale and those orders.
async fn start_archived_sale(settings: ClusterSettings) -> (BackdatedSale, Vec<Value>) {
    let mut sale = BackdatedSale::start(settings).await;
    sale.put_product("shoe", json!({})).await;
    for idempotency_key in ["a", "b", "c"] {
        sale.buy("shoe", "ann", idempotency_key).await;
    }
    let orders = sale.all_orders(1).await;
    sale.archive_and_advance_clocks(&["shoe"], 3).await;
    (sale, orders)
}

async fn assert_serves_orders(sale: &BackdatedSale, node: u64, orders: &[Value]) {
    for order in orders {
        let request = ApiRequest::get(format!("/v1/orders/{}", id_of(order))).with_admin_token();
        assert_eq!(sale.read_from(node, &request).await, *order, "node {node}");
    }
    assert_eq!(
        sale.list_all_pages(node, &ApiRequest::get("/v1/orders").buyer("ann")).await,
        orders,
        "node {node}"
    );
}

/// Flips a bit in the archive file's last byte, which belongs to an order. Returns the original content.
fn corrupt_last_byte(path: &Path) -> Vec<u8> {
    let original = std::fs::read(path).expect("the file is readable");
    let mut bytes = original.clone();
    *bytes.last_mut().expect("the file is not empty") ^= 1;
    std::fs::write(path, bytes).expect("the file is writable");
    original
}

#[tokio::test]
async fn restart_rebuilds_a_deleted_or_damaged_index() {
    let (mut sale, orders) = start_archived_sale(ClusterSettings::light_load()).await;
    sale.cluster.kill(&NODE_IDS);
    let [deleted, damaged] = [1, 2].map(|node| sale.cluster.data_dir(node).join("archive/index.redb"));
    std::fs::remove_file(deleted).expect("the index exists");
    let mut bytes = std::fs::read(&damaged).expect("the index exists");
    // The header stays valid, so only the checksums of the pages show the damage.
    bytes.iter_mut().skip(4_096 + 20).step_by(4_096).for_each(|byte| *byte ^= 0x10);
    std::fs::write(&damaged, bytes).expect("the index is writable");
    sale.cluster.start_all().await;
    for node in NODE_IDS {
        assert_serves_orders(&sale, node, &orders).await;
    }
    sale.cluster.node(2).wait_for_log("rebuilding the damaged archive index").await;
    let rebuild_counts =
        NODE_IDS.map(|node| sale.cluster.node(node).count_in_log("rebuilding the damaged archive index"));
    assert_eq!(rebuild_counts, [0, 1, 0]);
}

#[tokio::test]
async fn damaged_or_deleted_archive_file_is_fetched_from_a_peer() {
    let (sale, orders) = start_archived_sale(ClusterSettings::light_load()).await;
    let [damaged, deleted] = [1, 2].map(|node| sale.archive_files(node, "shoe").remove(0));
    let original = corrupt_last_byte(&damaged);
    std::fs::remove_file(&deleted).expect("the file exists");
    for (node, path) in [(1, damaged), (2, deleted)] {
        assert_serves_orders(&sale, node, &orders).await;
        assert_eq!(std::fs::read(path).expect("the file is back"), original);
    }
}

#[tokio::test]
async fn archived_order_is_unavailable_until_an_intact_file_is_restored() {
    let (sale, orders) = start_archived_sale(ClusterSettings::light_load()).await;
    let paths = NODE_IDS.map(|node| sale.archive_files(node, "shoe").remove(0));
    let [original, ..] = paths.each_ref().map(|path| corrupt_last_byte(path));
    let request = ApiRequest::get(format!("/v1/orders/{}", id_of(&orders[2]))).with_admin_token();
    let reads = NODE_IDS.map(|node| sale.cluster.api.client.send(node, &request));
    for response in futures_util::future::join_all(reads).await.into_iter().flatten() {
        assert_eq!(response.status, 503, "{response:?}");
    }
    sale.wait_for_metric("flashsale_archive_missing_files", 1).await;

    std::fs::write(&paths[2], original).expect("the file is writable");
    sale.wait_for_metric("flashsale_archive_missing_files", 0).await;
    assert_serves_orders(&sale, 1, &orders).await;
}

#[tokio::test]
async fn audit_reports_a_damaged_file() {
    let (sale, _) = start_archived_sale(ClusterSettings::light_load()).await;
    corrupt_last_byte(&sale.archive_files(2, "shoe")[0]);
    let audit = sale.get("/v1/audit").await;
    assert!(
        audit["ok"] == false && audit["violations"].to_string().contains("on node 2: 1 archive files"),
        "{audit}"
    );
    wait_until("the file is repaired", TIMEOUT, || async { sale.get("/v1/audit").await["ok"] == true }).await;
}

#[tokio::test]
async fn replacement_node_copies_the_archive() {
    let (mut sale, orders) =
        start_archived_sale(ClusterSettings { spare_nodes: &[4], ..ClusterSettings::light_load() }).await;
    sale.cluster.kill(&[2]);
    let config = sale.cluster.write_replacement_config(2, 4);
    sale.cluster.start_node_with_config(4, &config);
    let health_check = ApiRequest::get("/healthz");
    wait_until("node 4 responds", TIMEOUT, || async {
        sale.cluster.api.client.send(4, &health_check).await.is_ok()
    })
    .await;
    let replace_command =
        format!("cluster replace --old 2 --new 4 --peer {}", sale.cluster.ports.peer_address(4));
    sale.cluster.run_cli(&[1, 3], &replace_command).await.assert_success();
    assert_eq!(sale.archive_files(4, "shoe").len(), 1, "a node has the files before it votes");
    assert_serves_orders(&sale, 4, &orders).await;
}
