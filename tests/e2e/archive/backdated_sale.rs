//! A test cluster whose clocks start two days behind. After a restart with correct clocks, its orders are old
//! enough to be moved from memory to archive files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::invariants::{audit_mismatches, wait_until_caught_up};
use cluster::{
    ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, assert_no_violations, shard_of,
    wait_until_empty,
};
use serde_json::{Value, json};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(40);
const TWO_DAYS_MS: i64 = 48 * 3_600_000;

pub(crate) struct BackdatedSale {
    pub(crate) cluster: Cluster,
}

impl BackdatedSale {
    pub(crate) fn prepare(settings: ClusterSettings) -> BackdatedSale {
        let mut cluster = Cluster::prepare(settings);
        cluster.set_env("FLASHSALE__HISTORY__ARCHIVE_AFTER", "0s");
        NODE_IDS.into_iter().for_each(|node| cluster.install_clock(node).set_offset_ms(-TWO_DAYS_MS));
        BackdatedSale { cluster }
    }

    pub(crate) async fn start(settings: ClusterSettings) -> BackdatedSale {
        let mut sale = BackdatedSale::prepare(settings);
        sale.cluster.start_all().await;
        sale
    }

    pub(crate) async fn send(&self, request: &ApiRequest) -> ApiResponse {
        self.cluster.api.call(1, request).await
    }

    /// Sends a request that must succeed, and returns the body.
    pub(crate) async fn send_expecting_success(&self, request: &ApiRequest) -> Value {
        let response = self.send(request).await;
        assert!(response.is_success(), "{request:?}: {response:?}");
        response.body
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.send_expecting_success(&ApiRequest::get(path).with_admin_token()).await
    }

    /// Creates a product whose payments the caller confirms, without Stripe. `fields` override the defaults.
    pub(crate) async fn put_product(&self, id: &str, fields: Value) {
        let product = Product { max_per_buyer: 100, ..Product::new(id, 100) };
        let response = self.cluster.api.put_product_with_fields(&product, fields).await;
        assert!(response.is_success(), "{response:?}");
    }

    /// Reserves one unit. The reservation has the reference `cart-{key}`, and its metadata has the email
    /// address `{buyer}@example.com`.
    pub(crate) async fn reserve(&self, product: &str, buyer: &str, idempotency_key: &str) -> ApiResponse {
        let metadata = json!({ "email": format!("{buyer}@example.com") });
        let body =
            json!({ "quantity": 1, "reference": format!("cart-{idempotency_key}"), "metadata": metadata });
        let request = ApiRequest::post(format!("/v1/products/{product}/reservations"));
        self.send(&request.buyer(buyer).idempotency_key(idempotency_key).body(body)).await
    }

    /// Buys one unit, and returns the order's id.
    pub(crate) async fn buy(&self, product: &str, buyer: &str, idempotency_key: &str) -> String {
        let held = self.reserve(product, buyer, idempotency_key).await;
        assert_eq!(held.status, 201, "{held:?}");
        let payment = json!({ "payment_reference": idempotency_key, "amount": cluster::UNIT_PRICE_CENTS, "currency": "usd" });
        self.send_expecting_success(
            &cluster::confirm_payment_request(held.str_field("id"), buyer).body(payment),
        )
        .await;
        let paid = self.get(&format!("/v1/reservations/{}", held.str_field("id"))).await;
        paid["order_id"].as_str().expect("a paid reservation has an order").to_owned()
    }

    /// Archives `products`, restarts the cluster with its clocks two days later, and waits until the archive
    /// files contain `order_count` orders.
    pub(crate) async fn archive_and_advance_clocks(&mut self, products: &[&str], order_count: u64) {
        for product in products {
            self.send_expecting_success(
                &ApiRequest::post(format!("/v1/products/{product}/archive"))
                    .with_admin_token()
                    .idempotency_key("archive"),
            )
            .await;
        }
        self.cluster.kill(&NODE_IDS);
        NODE_IDS.into_iter().for_each(|node| self.cluster.clock(node).set_offset_ms(0));
        self.cluster.start_all().await;
        self.wait_for_metric("flashsale_archive_orders", order_count).await;
    }

    /// Waits until the sum of a gauge over the shards is `expected` on every running node.
    pub(crate) async fn wait_for_metric(&self, name: &str, expected: u64) {
        wait_until_empty(&format!("{name} is {expected}"), TIMEOUT, || async {
            let mut mismatches = Vec::new();
            for node in self.cluster.running_nodes() {
                let sum = self.cluster.api.metric_sum(node, name, "").await;
                mismatches.extend((sum != Some(expected)).then(|| format!("{sum:?} on node {node}")));
            }
            mismatches
        })
        .await;
    }

    /// Reads all pages of an order list from `node`, two orders at a time. Uses the admin token, because
    /// `consistent=true` needs a token.
    pub(crate) async fn list_all_pages(&self, node: u64, request: &ApiRequest) -> Vec<Value> {
        let (mut orders, mut after) = (Vec::new(), String::new());
        loop {
            let separator = if request.path.contains('?') { '&' } else { '?' };
            let path = format!("{}{separator}limit=2&consistent=true{after}", request.path);
            let page = self.read_from(node, &ApiRequest { path, ..request.clone() }.with_admin_token()).await;
            orders.extend_from_slice(page["data"].as_array().expect("JSON array"));
            if page["has_more"] == false {
                return orders;
            }
            after = format!("&after={}", id_of(orders.last().expect("a page with more has orders")));
        }
    }

    pub(crate) async fn all_orders(&self, node: u64) -> Vec<Value> {
        self.list_all_pages(node, &ApiRequest::get("/v1/orders").with_admin_token()).await
    }

    /// Reads from `node` only, retrying while it is unavailable. Any other response must be 200.
    pub(crate) async fn read_from(&self, node: u64, request: &ApiRequest) -> Value {
        let response = cluster::wait_until_some("the node answers", TIMEOUT, || async {
            self.cluster.api.client.send(node, request).await.ok().filter(|response| response.status < 500)
        })
        .await;
        assert_eq!(response.status, 200, "{request:?}: {response:?}");
        response.body
    }

    pub(crate) async fn assert_clean_audit(&self) {
        wait_until_caught_up(&self.cluster).await;
        assert_no_violations(&audit_mismatches::violations(1, &self.get("/v1/audit").await));
    }

    /// Returns the archive files on `node` of the shard that has `product`.
    pub(crate) fn archive_files(&self, node: u64, product: &str) -> Vec<PathBuf> {
        files_under(&self.cluster.data_dir(node).join(format!("archive/{}", shard_of(product))))
    }
}

pub(crate) fn id_of(object: &Value) -> &str {
    object["id"].as_str().expect("an id")
}

pub(crate) fn files_under(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files_under(&path) } else { vec![path] }).collect()
}
