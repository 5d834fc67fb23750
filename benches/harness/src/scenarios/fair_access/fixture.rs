//! Starts the cluster for the queue and draw benchmarks, and sends admin requests to it.

use std::path::Path;
use std::time::{Duration, SystemTime};

use cluster::{
    ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, TestRandomnessBeacon, let_time_pass, wait_until,
};
use reqwest::Method;
use serde_json::{Value, json};

use crate::load::Connection;
use crate::nodes::{prepare_cluster, production_settings};

/// The benchmark puts every product on this shard.
const SHARD: u16 = 0;
const WAIT_TIMEOUT: Duration = Duration::from_secs(600);
/// Delays a queue's opening beyond the end of any run. The benchmark moves the opening earlier once all
/// buyers have joined.
pub(crate) const DISTANT_OPENING_DELAY: Duration = Duration::from_secs(86_400);

pub(crate) struct ClusterFixture {
    pub(crate) cluster: Cluster,
}

impl ClusterFixture {
    pub(crate) async fn start(binary: &Path) -> ClusterFixture {
        let randomness_beacon = Some(TestRandomnessBeacon::start());
        let mut cluster =
            prepare_cluster(binary, ClusterSettings { randomness_beacon, ..production_settings() });
        cluster.start_all().await;
        ClusterFixture { cluster }
    }

    pub(crate) async fn connect(&self, count: usize) -> Vec<Connection> {
        Connection::open_all(&NODE_IDS.map(|node| self.cluster.ports.http_address(node)), count).await
    }

    /// Creates a product with a limit of one unit per buyer. Returns its id, which is also the name of its
    /// product group.
    pub(crate) async fn add_product(&self, name: &str, stock: u64) -> String {
        let product = Product::on_shard(SHARD, name, stock);
        self.cluster.api.put_product(&product).await;
        product.id
    }

    pub(crate) async fn call_as_admin(&self, request: ApiRequest) -> Value {
        let response = self.cluster.api.call(1, &request.with_admin_token()).await;
        assert!(response.is_success(), "{response:?}");
        response.body
    }

    /// Returns a product group's access mode, and the state of its queue, draw and waitlists.
    pub(crate) async fn get_access_mode_and_state(&self, group: &str) -> Value {
        self.call_as_admin(ApiRequest::get(format!("/v1/groups/{group}/access"))).await
    }

    pub(crate) async fn set_access_mode(&self, group: &str, settings: Value) -> Value {
        self.call_as_admin(ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).body(settings))
            .await
    }

    /// Configures a product group's queue. Buyers who already wait for the queue to open keep their places.
    pub(crate) async fn set_queue(
        &self,
        group: &str,
        max_active: u64,
        admission_seconds: u64,
        opens_at: SystemTime,
    ) {
        let settings = json!({
            "mode": "queue", "max_active": max_active, "admission_seconds": admission_seconds,
            "opens_at": format_rfc3339(opens_at),
        });
        self.set_access_mode(group, settings).await;
    }

    /// Starts a draw. Returns the time at which the randomness beacon publishes the value that decides the
    /// draw.
    pub(crate) async fn start_draw(
        &self,
        group: &str,
        closes_at: SystemTime,
        delay_seconds: u64,
    ) -> SystemTime {
        let settings = json!({ "mode": "draw", "closes_at": format_rfc3339(closes_at), "draw_delay_seconds": delay_seconds });
        cluster::timestamp_field(&self.set_access_mode(group, settings).await["draw"], "round_due_at")
            .unwrap()
    }

    /// Waits until the response to `GET /v1/groups/{group}/access` satisfies `condition`.
    pub(crate) async fn wait_for_sale_state(
        &self,
        group: &str,
        description: &str,
        condition: impl Fn(&Value) -> bool,
    ) {
        wait_until(description, WAIT_TIMEOUT, || async {
            condition(&self.get_access_mode_and_state(group).await)
        })
        .await;
    }

    /// Returns the sum of the Raft terms of all shards. Every election raises the sum.
    pub(crate) async fn raft_term_sum(&self) -> u64 {
        let mut highest_sum = 0;
        for node in NODE_IDS {
            let shards = self.cluster.api.shards(node).await.expect("the node responds");
            highest_sum = highest_sum.max(shards.iter().map(|shard| shard.term).sum());
        }
        highest_sum
    }
}

pub(crate) fn format_rfc3339(time: SystemTime) -> String {
    api_model::system_time_text(time)
}

pub(crate) async fn sleep_until(time: SystemTime) {
    let_time_pass(time.duration_since(SystemTime::now()).unwrap_or_default()).await;
}

pub(crate) fn json_f64(value: &Value) -> f64 {
    value.as_f64().unwrap()
}
