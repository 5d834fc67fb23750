//! The cluster under test and the operator's requests.

use std::time::{Duration, SystemTime};

use cluster::{ApiRequest, Cluster, NODES, Product, Settings, TestBeacon, let_time_pass, until};
use reqwest::Method;
use serde_json::{Value, json};

use crate::connection::Connection;

/// The shard of every product.
const SHARD: u16 = 0;
const TIMEOUT: Duration = Duration::from_secs(600);
/// A delay until a queue opens that is longer than any run. The scenario brings the opening forward once all
/// buyers have joined.
pub(crate) const DISTANT_OPENING: Duration = Duration::from_secs(86_400);

pub(crate) struct Shop {
    pub(crate) cluster: Cluster,
}

impl Shop {
    pub(crate) async fn start() -> Shop {
        let beacon = Some(TestBeacon::start());
        // The default of a real cluster.
        let segment_bytes = 64 << 20;
        Shop { cluster: Cluster::start(Settings { beacon, segment_bytes, ..Settings::exclusive() }).await }
    }

    /// Opens `count` connections, spread evenly over the nodes.
    pub(crate) async fn connect(&self, count: usize) -> Vec<Connection> {
        let mut connections = Vec::new();
        for node in self.cluster.nodes.iter().cycle().take(count) {
            connections.push(Connection::open(node.http).await);
        }
        connections
    }

    /// Creates a product with a limit of one unit per buyer. Returns its id, which is also the name of its
    /// group.
    pub(crate) async fn add_product(&self, name: &str, stock: u64, fields: Value) -> String {
        let product = Product::on_shard(SHARD, name, stock);
        let response = self.cluster.api.put_product_with(&product, fields).await;
        assert!(response.is_success(), "{response:?}");
        product.id
    }

    pub(crate) async fn admin(&self, request: ApiRequest) -> Value {
        let response = self.cluster.api.call(1, &request.admin()).await;
        assert!(response.is_success(), "{response:?}");
        response.body
    }

    /// Returns the group's access object: its mode, and the state of its queue, draw and waitlists.
    pub(crate) async fn access(&self, group: &str) -> Value {
        self.admin(ApiRequest::get(format!("/v1/groups/{group}/access"))).await
    }

    pub(crate) async fn set_access(&self, group: &str, settings: Value) -> Value {
        self.admin(ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).body(settings)).await
    }

    /// Sets a queue's settings. Buyers keep their places if it has not opened yet.
    pub(crate) async fn set_queue(
        &self,
        group: &str,
        max_active: u64,
        admission_seconds: u64,
        opens_at: SystemTime,
    ) {
        let settings = json!({
            "mode": "queue", "max_active": max_active, "admission_seconds": admission_seconds,
            "opens_at": rfc3339(opens_at),
        });
        self.set_access(group, settings).await;
    }

    /// Starts a draw (lottery). Returns the time at which the randomness beacon publishes the round that
    /// decides it.
    pub(crate) async fn set_draw(
        &self,
        group: &str,
        closes_at: SystemTime,
        delay_seconds: u64,
    ) -> SystemTime {
        let settings =
            json!({ "mode": "draw", "closes_at": rfc3339(closes_at), "draw_delay_seconds": delay_seconds });
        cluster::timestamp(&self.set_access(group, settings).await["draw"], "round_due_at").unwrap()
    }

    /// Waits until the group's access object satisfies `condition`.
    pub(crate) async fn wait_for(&self, group: &str, description: &str, condition: impl Fn(&Value) -> bool) {
        until(description, TIMEOUT, || async { condition(&self.access(group).await) }).await;
    }

    /// Returns the sum of the Raft terms of all shards, which every election raises.
    pub(crate) async fn terms(&self) -> u64 {
        let mut highest = 0;
        for node in NODES {
            let shards = self.cluster.api.shards(node).await.expect("the node responds");
            highest = highest.max(shards.iter().map(|shard| shard.term).sum());
        }
        highest
    }
}

pub(crate) fn rfc3339(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time).to_string()
}

pub(crate) fn time_until(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::now()).unwrap_or_default()
}

pub(crate) async fn sleep_until(time: SystemTime) {
    let_time_pass(time_until(time)).await;
}

pub(crate) fn number(value: &Value) -> f64 {
    value.as_f64().unwrap()
}
