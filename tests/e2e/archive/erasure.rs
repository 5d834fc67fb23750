//! Tests that erasing a buyer removes the buyer's id from API responses, archive files, snapshots and logs.

use std::future::ready;
use std::time::{Duration, SystemTime};

use cluster::{ApiRequest, ClusterSettings, NODE_IDS, wait_until, wait_until_empty};
use serde_json::{Value, json};

use super::backdated_sale::{BackdatedSale, TIMEOUT, files_under};

/// The id of the buyer to erase. It also appears in the metadata of this buyer's orders.
const ERASED_BUYER: &str = "erika-mustermann";

#[tokio::test]
async fn erased_buyer_is_removed_from_reads_files_and_snapshots() {
    let mut sale = BackdatedSale::start(ClusterSettings::light_load()).await;
    let yesterday = api_model::whole_seconds_text(SystemTime::now() - Duration::from_secs(24 * 3_600));
    sale.put_product("shoe.closed", json!({ "closes_at": yesterday.to_string() })).await;
    for product in ["shoe.archived", "hat", "running"] {
        sale.put_product(product, json!({})).await;
    }
    // `ERASED_BUYER`'s first order will stay in memory. The second will share an archive file with Bob's
    // order, and the third will be alone in its archive file.
    for product in ["shoe.closed", "shoe.archived", "hat"] {
        sale.buy(product, ERASED_BUYER, product).await;
    }
    let ids = Vec::from_iter(
        sale.all_orders(1).await.iter().filter_map(|order| order["id"].as_str().map(str::to_owned)),
    );
    for id in &ids {
        sale.cluster.run_cli(&NODE_IDS, &format!("order note {id} {ERASED_BUYER}")).await.assert_success();
    }
    sale.buy("shoe.archived", "bob", "archived").await;
    sale.buy("running", "bob", "running").await;
    sale.archive_and_advance_clocks(&["shoe.archived", "hat"], 3).await;
    let mut orders = sale.all_orders(1).await;
    for dir in ["archive", "snapshots", "log"] {
        wait_until(&format!("{dir} has the buyer"), TIMEOUT, || {
            ready(files_with_buyer(&sale, dir).len() >= NODE_IDS.len())
        })
        .await;
    }
    assert!(event_feed_text(&sale, 1).await.contains(ERASED_BUYER));
    for id in &ids {
        let note = ApiRequest::get(format!("/v1/orders/{id}/note")).with_admin_token();
        assert_eq!(sale.cluster.api.call(2, &note).await.body["note"], ERASED_BUYER);
    }

    sale.cluster.run_cli(&NODE_IDS, "buyer erase bob").await.assert_fails(1, "running sale");
    for _repeat in 0..2 {
        sale.cluster.run_cli(&NODE_IDS, &format!("buyer erase {ERASED_BUYER}")).await.assert_success();
    }
    for order in orders.iter_mut().filter(|order| order["buyer_id"] == ERASED_BUYER) {
        (order["buyer_id"], order["metadata"]) = (json!("[erased]"), json!({}));
    }
    for node in NODE_IDS {
        assert_eq!(sale.all_orders(node).await, orders, "only the id and metadata change");
        assert_eq!(
            sale.list_all_pages(node, &ApiRequest::get("/v1/orders").buyer(ERASED_BUYER)).await,
            Vec::<Value>::new()
        );
        let events = event_feed_text(&sale, node).await;
        assert!(!events.contains(ERASED_BUYER) && events.contains("bob@example.com"), "{events}");
    }
    for dir in ["archive", "snapshots"] {
        wait_until_empty(&format!("{dir} lacks the buyer"), TIMEOUT, || ready(files_with_buyer(&sale, dir)))
            .await;
    }
    wait_until_empty("the logs lack the buyer", TIMEOUT, || ready(files_with_buyer(&sale, "log"))).await;
    for node in NODE_IDS {
        assert!(sale.cluster.node(node).count_in_log("compacted the log") <= 1, "once for both erasures");
    }
    assert_only_journals_have_buyer(&sale);
    sale.assert_clean_audit().await;

    sale.cluster.kill(&NODE_IDS);
    sale.cluster.start_all().await;
    assert_eq!(sale.all_orders(2).await, orders);
    assert!(!event_feed_text(&sale, 2).await.contains(ERASED_BUYER));
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn compaction_names_a_stopped_node_and_finishes_when_it_returns() {
    let settings = ClusterSettings { gateway_count: 1, ..ClusterSettings::light_load() };
    let mut sale = BackdatedSale { cluster: cluster::Cluster::start(settings).await };
    sale.put_product("hat", json!({})).await;
    sale.buy("hat", ERASED_BUYER, "hat").await;
    sale.all_orders(3).await;
    sale.cluster.kill(&[3]);
    for command in ["product archive hat", &format!("buyer erase {ERASED_BUYER}")] {
        sale.cluster.run_cli(&[4], command).await.assert_success();
    }
    let output = sale.cluster.run_cli(&[4], "cluster compact").await;
    output.assert_fails(1, "not every node");
    let compacted = Vec::from_iter(output.stdout.lines().map(|line| line.ends_with(": compacted")));
    assert_eq!(compacted, [true, true, false, true], "{}", output.stdout);

    sale.cluster.start_and_wait(&[3]).await;
    let compact = || async { sale.cluster.run_cli(&[4], "cluster compact").await.status == 0 };
    wait_until("the gateway reaches node 3", TIMEOUT, compact).await;
    assert_only_journals_have_buyer(&sale);
    // Node 3 has installed snapshots that no entry follows. After a restart, it loads them.
    sale.assert_clean_audit().await;
    sale.cluster.kill(&[3]);
    sale.cluster.start_and_wait(&[3]).await;
    sale.assert_clean_audit().await;
    assert_eq!(sale.all_orders(3).await.len(), 1);
}

fn assert_only_journals_have_buyer(sale: &BackdatedSale) {
    let files = files_with_buyer(sale, "");
    assert!(files.iter().all(|path| path.contains("/journal/")), "{files:?}");
}

/// Returns the text of the whole event feed.
async fn event_feed_text(sale: &BackdatedSale, node: u64) -> String {
    let page = sale.read_from(node, &ApiRequest::get("/v1/events?limit=100").with_admin_token()).await;
    assert_eq!(page["has_more"], false);
    page.to_string()
}

/// Returns the files that contain the buyer's id, under `dir` in the data directory of any node.
fn files_with_buyer(sale: &BackdatedSale, dir: &str) -> Vec<String> {
    let has_buyer = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(ERASED_BUYER);
    let files = NODE_IDS.into_iter().flat_map(|node| files_under(&sale.cluster.data_dir(node).join(dir)));
    files
        .filter(|path| std::fs::read(path).is_ok_and(has_buyer))
        .map(|path| path.display().to_string())
        .collect()
}
