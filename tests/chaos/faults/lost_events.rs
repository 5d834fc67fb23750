//! Tests the feed, webhooks, backups, the archive and the audit after a shard has lost acknowledged writes.

use std::future::IntoFuture;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use cluster::{
    ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest,
    confirm_payment_request, refund_request, wait_until, wait_until_some,
};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::damaged_last_frame::{Damage, copy_dir, damage_log, wait_until_awaited, wait_until_settled};
use crate::e2e::archive::backdated_sale::{BackdatedSale, files_under};

const TIMEOUT: Duration = Duration::from_secs(30);
const SURVIVORS: [&str; 3] = ["buyer-a", "buyer-c", "buyer-d"];

/// A cluster with one shard that sells "shoe", and the requests that its webhook has received.
struct Shop {
    cluster: Cluster,
    deliveries: watch::Receiver<Vec<Value>>,
}

impl Shop {
    /// Starts the cluster with node 1 as its leader, and sells to A.
    async fn start(storage_node_count: u64) -> Shop {
        Shop::start_with(storage_node_count, |_| {}).await
    }

    async fn start_with(storage_node_count: u64, configure: impl FnOnce(&mut Cluster)) -> Shop {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let webhook_url = Some(format!("http://{}/", listener.local_addr().expect("an address")));
        let (sender, deliveries) = watch::channel(Vec::new());
        let receive = move |Json(delivery): Json<Value>| {
            sender.send_modify(|all| all.push(delivery));
            std::future::ready(())
        };
        drop(tokio::spawn(axum::serve(listener, Router::new().route("/", post(receive))).into_future()));

        let settings = ClusterSettings {
            shard_count: 1,
            storage_node_count,
            webhook_url,
            ..ClusterSettings::light_load()
        };
        let mut cluster = Cluster::prepare(settings);
        configure(&mut cluster);
        cluster.start_all().await;
        cluster.leader_among(0, &[1]).await;
        cluster.api.put_product(&Product::new("shoe", 1_000)).await;

        let shop = Shop { cluster, deliveries };
        shop.sell(1, "buyer-a").await;
        for node in 1..=storage_node_count {
            shop.wait_until_journaled(node, "buyer-a").await;
        }
        shop
    }

    /// Returns once the webhook has the order.
    async fn sell(&self, node: u64, buyer: &str) {
        let hold = self
            .cluster
            .api
            .call(node, &ReservationRequest::new("shoe", buyer, buyer).to_api_request())
            .await;
        let order = self.cluster.api.call(node, &confirm_payment_request(hold.str_field("id"), buyer)).await;
        assert!(order.is_success(), "{order:?}");

        let is_delivered =
            async || self.deliveries.borrow().iter().any(|delivery| buyers(delivery).contains(&buyer));
        wait_until("the webhook has the order", TIMEOUT, is_delivered).await;
    }

    fn journal_dir(&self, node: u64) -> PathBuf {
        self.cluster.data_dir(node).join("journal")
    }

    /// Waits until the node's disk has the events of the buyer's hold and order.
    async fn wait_until_journaled(&self, node: u64, buyer: &str) {
        let has_order = async || {
            let files = std::fs::read_dir(self.journal_dir(node).join("0")).into_iter().flatten().flatten();
            let bytes = Vec::from_iter(files.flat_map(|file| std::fs::read(file.path()).unwrap_or_default()));
            // The hold is created and paid, and then the order is created.
            bytes.windows(buyer.len()).filter(|window| *window == buyer.as_bytes()).count() >= 3
        };
        wait_until("the journal has the order", TIMEOUT, has_order).await;
    }

    fn replace_journal(&self, node: u64, source: &Path) {
        std::fs::remove_dir_all(self.journal_dir(node)).expect("the journal is removed");
        copy_dir(source, &self.journal_dir(node));
    }

    async fn feed(&self, node: u64, cursor: Option<&str>) -> ApiResponse {
        let after = cursor.map(|cursor| format!("&after={cursor}")).unwrap_or_default();
        let request = ApiRequest::get(format!("/v1/events?types=order{after}")).with_admin_token();
        self.cluster.api.call(node, &request).await
    }

    /// Waits until the node's whole feed has the orders of `expected`, and returns the cursor after them.
    async fn wait_for_feed(&self, node: u64, expected: &[&str]) -> String {
        let page = wait_until_some("the feed has as many orders as expected", TIMEOUT, async || {
            Some(self.feed(node, None).await).filter(|page| buyers(&page.body).len() >= expected.len())
        })
        .await;
        assert_eq!(buyers(&page.body), expected, "on node {node}");
        page.str_field("next_cursor").to_owned()
    }

    async fn assert_is_told(&self, node: u64, cursor: &str) {
        let response = self.feed(node, Some(cursor)).await;
        assert_eq!((response.status, &response.body["code"]), (410, &json!("events_missed")), "{response:?}");
    }

    /// Only the node that has noted the loss waits for its record. The others learn of it a moment later.
    async fn wait_until_reader_is_told(&self, node: u64, cursor: &str) {
        wait_until("the reader is told", TIMEOUT, async || self.feed(node, Some(cursor)).await.status == 410)
            .await;
    }

    fn is_webhook_told(&self) -> bool {
        self.deliveries.borrow().iter().any(|delivery| delivery["missed"] != 0)
    }

    async fn wait_until_webhook_is_told(&self) {
        wait_until("the webhook is told", TIMEOUT, async || self.is_webhook_told()).await;
    }

    /// Sells to B, and returns the cursor of a reader that has seen that.
    async fn sell_to_b(&self, journaling_nodes: &[u64]) -> String {
        self.sell(1, "buyer-b").await;
        for &node in journaling_nodes {
            self.wait_until_journaled(node, "buyer-b").await;
        }
        self.wait_for_feed(1, &["buyer-a", "buyer-b"]).await
    }

    fn kill_and_lose_b(&mut self, nodes: &[u64]) {
        self.cluster.kill(nodes);
        for &node in nodes {
            damage_log(&self.cluster, node, Some("buyer-b"), Damage::FlippedBit);
        }
    }

    /// Leaves nodes 2 and 3 running, and returns the cursor of a reader that has seen the order.
    async fn sell_to_b_and_accept_its_loss(&mut self) -> String {
        self.cluster.kill(&[3]);
        let after_b = self.sell_to_b(&[1, 2]).await;
        self.cluster.kill(&[1]);
        self.kill_and_lose_b(&[2]);

        self.cluster.start_node(2);
        self.cluster.start_node(3);
        wait_until_awaited(&self.cluster, 3, 1).await;
        self.cluster.run_cli(&[3], "cluster accept-loss --yes").await.assert_success();
        after_b
    }

    async fn restart_with_journal_of_node_1(&mut self, node: u64) {
        assert!(self.cluster.stop(node).await.success());
        self.replace_journal(node, &self.journal_dir(1));
        self.cluster.start_and_wait(&[node]).await;
    }

    async fn sell_to_c_and_d(&self, node: u64) {
        self.sell(node, "buyer-c").await;
        self.sell(node, "buyer-d").await;
    }
}

/// Returns the buyers of the orders in a page of the feed, or in a webhook's request.
fn buyers(page: &Value) -> Vec<&str> {
    let orders = page["data"].as_array().into_iter().flatten().filter(|event| event["type"] == "order");
    orders.map(|event| event["data"]["buyer_id"].as_str().expect("a buyer")).collect()
}

#[tokio::test]
async fn sole_voter_replaces_the_events_of_a_lost_order_and_tells_their_readers() {
    for is_journaled in [true, false] {
        let mut shop = Shop::start(1).await;
        let after_a = shop.wait_for_feed(1, &["buyer-a"]).await;
        let journal_before_b = shop.cluster.file_path("journal-before-b");
        copy_dir(&shop.journal_dir(1), &journal_before_b);
        let after_b = shop.sell_to_b(&[1]).await;

        shop.kill_and_lose_b(&[1]);
        if !is_journaled {
            shop.replace_journal(1, &journal_before_b);
        }
        shop.cluster.start_and_wait(&[1]).await;
        shop.assert_is_told(1, &after_b).await;
        shop.wait_until_webhook_is_told().await;

        shop.sell_to_c_and_d(1).await;
        let after_d = shop.wait_for_feed(1, &SURVIVORS).await;
        shop.assert_is_told(1, &after_b).await;
        assert_eq!(buyers(&shop.feed(1, Some(&after_a)).await.body), ["buyer-c", "buyer-d"]);

        assert!(shop.cluster.stop(1).await.success());
        shop.cluster.start_and_wait(&[1]).await;
        shop.sell(1, "buyer-e").await;
        assert_eq!(buyers(&shop.feed(1, Some(&after_d)).await.body), ["buyer-e"]);
        shop.assert_is_told(1, &after_b).await;
    }
}

#[tokio::test]
async fn replicas_serve_one_feed_after_an_accepted_loss() {
    let mut shop = Shop::start(3).await;
    let after_b = shop.sell_to_b_and_accept_its_loss().await;
    shop.sell_to_c_and_d(3).await;
    shop.wait_until_webhook_is_told().await;
    for node in [2, 3] {
        shop.wait_for_feed(node, &SURVIVORS).await;
        shop.wait_until_reader_is_told(node, &after_b).await;
    }

    // The absent voter has such a journal if it returns, and a snapshot replaces its state.
    shop.restart_with_journal_of_node_1(2).await;
    shop.wait_for_feed(2, &SURVIVORS).await;
    shop.cluster.run_cli(&[2], "audit").await.assert_success();
}

#[tokio::test]
async fn audit_finds_a_journal_with_other_events() {
    let (mut shop, other_shop) = tokio::join!(Shop::start(3), Shop::start(1));
    tokio::join!(shop.sell_to_b(&NODE_IDS), other_shop.sell_to_b(&[1]));

    assert!(shop.cluster.stop(2).await.success());
    shop.replace_journal(2, &other_shop.journal_dir(1));
    shop.cluster.start_and_wait(&[2]).await;
    let audit = shop.cluster.run_cli(&[3], "audit --json").await;
    let report: Value = serde_json::from_str(&audit.stdout).expect("JSON");
    assert!(
        report["violations"].to_string().contains("the journals of nodes [1, 3] and [2] differ"),
        "{report}"
    );
    assert_eq!((audit.status, &report["ok"]), (1, &json!(false)));
}

#[tokio::test]
async fn quorum_that_dropped_the_same_frame_tells_consumers() {
    let mut shop = Shop::start(3).await;
    let after_b = shop.sell_to_b(&NODE_IDS).await;
    shop.kill_and_lose_b(&NODE_IDS);

    shop.cluster.start_and_wait(&NODE_IDS).await;
    shop.sell_to_c_and_d(1).await;
    shop.wait_until_webhook_is_told().await;
    for node in NODE_IDS {
        shop.wait_for_feed(node, &SURVIVORS).await;
        shop.wait_until_reader_is_told(node, &after_b).await;
    }
}

#[tokio::test]
async fn torn_write_on_one_replica_tells_consumers_nothing() {
    let mut shop = Shop::start(3).await;
    let after_b = shop.sell_to_b(&[2]).await;
    shop.kill_and_lose_b(&[2]);

    shop.cluster.start_and_wait(&[2]).await;
    wait_until_settled(&shop.cluster, &[2]).await;
    shop.sell_to_c_and_d(2).await;
    shop.wait_for_feed(2, &["buyer-a", "buyer-b", "buyer-c", "buyer-d"]).await;
    assert_eq!(buyers(&shop.feed(2, Some(&after_b)).await.body), ["buyer-c", "buyer-d"]);
    assert!(!shop.is_webhook_told());
}

/// Returns the journal's segments in the newest scheduled backup, once it has every write so far.
async fn backed_up_segments(cluster: &Cluster) -> Vec<Value> {
    let applied_index = cluster.shard_state(1, "shoe").await.replicas[0].applied_index;
    let backup = wait_until_some("a backup has every write", TIMEOUT, async || {
        let list = cluster.run_cli(&[], "backup list --config cluster.toml --json").await;
        let list: Value = serde_json::from_str(&list.stdout).ok()?;
        list["backups"]
            .as_array()?
            .last()
            .filter(|newest| newest["log_indexes"][0].as_u64() >= Some(applied_index))
            .cloned()
    })
    .await;

    let [series, id] = ["series", "id"].map(|key| backup[key].as_str().expect("a name"));
    let manifest = std::fs::read(cluster.file_path(&format!("backups/{series}/manifests/{id}.json")));
    let manifest: Value = serde_json::from_slice(&manifest.expect("a manifest")).expect("JSON");
    let files = manifest["manifest"]["shards"][0]["journal"].as_array().expect("a list");
    files.iter().filter(|file| file["bytes"] != 0).cloned().collect()
}

#[tokio::test]
async fn backup_after_a_loss_takes_over_no_events_from_the_one_before() {
    let configure = |cluster: &mut Cluster| {
        std::fs::create_dir(cluster.file_path("backups")).expect("the directory is created");
        let config = std::fs::read_to_string(cluster.config_path()).expect("the file is readable");
        let config = format!("{config}\n[backup]\nurl = 'backups'\ninterval = '100ms'");
        std::fs::write(cluster.config_path(), config).expect("the file is written");
    };
    let mut shop = Shop::start_with(1, configure).await;

    // Only a file of 1 MiB is taken over without a look at its events.
    let metadata: Value = (0..30).map(|key| (key.to_string(), "x".repeat(500))).collect();
    for number in 0..80 {
        let hold = ReservationRequest::new("shoe", format!("bulk-{number}"), "key").to_api_request();
        let hold = hold.body(json!({ "quantity": 1, "metadata": metadata }));
        assert_eq!(shop.cluster.api.call(1, &hold).await.status, 201);
    }
    let before = backed_up_segments(&shop.cluster).await.remove(0);
    shop.sell(1, "buyer-b").await;
    assert_eq!(backed_up_segments(&shop.cluster).await[0], before);

    shop.cluster.kill(&[1]);
    damage_log(&shop.cluster, 1, None, Damage::FlippedBit);
    shop.cluster.start_and_wait(&[1]).await;
    shop.wait_until_webhook_is_told().await;
    assert_ne!(backed_up_segments(&shop.cluster).await[0]["stored_by"], before["stored_by"]);
    shop.cluster.run_cli(&[], "backup verify --config cluster.toml").await.assert_success();
}

#[tokio::test]
async fn archive_file_outlasts_the_loss_of_the_entry_that_replaces_it() {
    let settings = ClusterSettings { shard_count: 1, storage_node_count: 1, ..ClusterSettings::light_load() };
    let mut sale = BackdatedSale { cluster: Cluster::prepare(settings) };
    sale.cluster.set_env("FLASHSALE__HISTORY__ARCHIVE_AFTER", "0s");
    sale.cluster.install_clock(1).set_offset_ms(-2 * 86_400_000);
    sale.cluster.start_all().await;

    sale.put_product("shoe", json!({})).await;
    let refunded = sale.buy("shoe", "ann", "first").await;
    let kept = sale.buy("shoe", "bob", "second").await;
    let archive = ApiRequest::post("/v1/products/shoe/archive").with_admin_token().idempotency_key("archive");
    sale.send_expecting_success(&archive).await;

    assert!(sale.cluster.stop(1).await.success());
    sale.cluster.clock(1).set_offset_ms(0);
    sale.cluster.start_all().await;
    sale.wait_for_metric("flashsale_archive_orders", 2).await;
    let old_file = files_under(&sale.cluster.data_dir(1).join("archive/0")).remove(0);

    // The refund takes its order out of the file, which is then rewritten.
    sale.send_expecting_success(&refund_request(&refunded, "refund", json!({}))).await;
    wait_until("the old file is deleted", TIMEOUT, async || !old_file.exists()).await;
    sale.cluster.kill(&[1]);
    damage_log(&sale.cluster, 1, None, Damage::FlippedBit);

    sale.cluster.start_all().await;
    assert_eq!(sale.get(&format!("/v1/orders/{kept}")).await["buyer_id"], "bob");
}
