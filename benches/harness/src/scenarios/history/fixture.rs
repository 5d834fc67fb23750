//! A single node that stores many orders from past sales, and the requests that the benchmark times.

use std::path::Path;
use std::time::{Duration, Instant};

use cluster::{ApiRequest, Cluster, ClusterSettings, let_time_pass, wait_until};
use raft::data_dir::DataDirOwner;

use super::past_sales::{self, buyer_id};
use crate::nodes::{prepare_cluster, production_settings};

pub(super) const NODE_ID: u64 = 1;
pub(super) const TIMEOUT: Duration = Duration::from_secs(900);
/// Interval between retries. It is short, because the benchmark measures the time until a retry succeeds.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);
/// Interval between polls during archiving. It is long, so that polling does not slow the archiving.
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The step between the buyer numbers of consecutive order list requests. It is a large prime, so that those
/// requests read different pages of storage.
const BUYER_STRIDE: u64 = 1_000_003;

pub(crate) struct NodeFixture {
    pub(crate) order_count: u64,
    pub(super) cluster: Cluster,
    last_buyer_number: u64,
}

impl NodeFixture {
    /// Writes the node's data directory, without starting the node.
    pub(crate) fn prepare(binary: &Path, order_count: u64) -> NodeFixture {
        let settings = ClusterSettings { storage_node_count: 1, ..production_settings() };
        let owner = DataDirOwner {
            cluster: settings.name.to_owned(),
            node: NODE_ID,
            shard_count: settings.shard_count,
        };
        let cluster = prepare_cluster(binary, settings);
        past_sales::write_data_dir(
            &cluster.data_dir(NODE_ID),
            &owner,
            &cluster.ports.peer_address(NODE_ID).to_string(),
            order_count,
        );
        NodeFixture { order_count, cluster, last_buyer_number: 0 }
    }

    /// Starts the node with the given `history.archive_after` setting, and returns the time until it is
    /// ready.
    pub(crate) async fn start(&mut self, archive_after: &str) -> Duration {
        self.cluster.set_env("FLASHSALE__HISTORY__ARCHIVE_AFTER", archive_after);
        let started_at = Instant::now();
        self.cluster.start_node(NODE_ID);
        while !self.cluster.api.is_ready(NODE_ID).await {
            self.wait_to_retry(started_at).await;
        }
        started_at.elapsed()
    }

    pub(crate) async fn stop(&mut self) {
        assert!(self.cluster.stop(NODE_ID).await.success());
    }

    pub(crate) fn kill(&mut self) {
        self.cluster.kill(&[NODE_ID]);
    }

    /// Returns the resident set size.
    pub(crate) fn memory_mib(&mut self) -> f64 {
        self.cluster.node(NODE_ID).memory_bytes() as f64 / f64::from(1 << 20)
    }

    /// Lists the orders of the next buyer. Returns the time that it took, including retries while the node is
    /// unavailable.
    pub(crate) async fn time_next_order_list(&mut self) -> Duration {
        self.last_buyer_number = (self.last_buyer_number + BUYER_STRIDE) % self.order_count;
        let buyer = buyer_id(self.last_buyer_number);
        let (request, started_at) =
            (ApiRequest::get("/v1/orders").with_admin_token().buyer(&buyer), Instant::now());
        loop {
            let response = self.cluster.api.client.send(NODE_ID, &request).await;
            if let Some(response) = response.ok().filter(|response| response.is_final()) {
                let (elapsed, orders) = (started_at.elapsed(), &response.body["data"]);
                assert!(orders[0]["buyer_id"] == buyer && orders[1].is_null(), "{buyer}: {response:?}");
                return elapsed;
            }
            self.wait_to_retry(started_at).await;
        }
    }

    pub(crate) async fn wait_until_archived(&self) {
        wait_until("all orders are archived", TIMEOUT, async || {
            let_time_pass(ARCHIVE_POLL_INTERVAL).await;
            self.cluster.api.metric_sum(NODE_ID, "flashsale_archive_orders", "").await
                == Some(self.order_count)
        })
        .await;
    }

    /// Waits until every shard has taken a new snapshot. Call it after archiving, because the older snapshots
    /// still contain the archived orders.
    pub(crate) async fn wait_for_snapshots(&self) {
        wait_until("the snapshots cover the whole log", TIMEOUT, async || {
            let_time_pass(ARCHIVE_POLL_INTERVAL).await;
            self.cluster.api.shards(NODE_ID).await.is_some_and(|shards| {
                let mut replicas = shards.iter().map(|shard| shard.replica(NODE_ID));
                replicas.all(|replica| {
                    replica.is_some_and(|status| status.snapshot_index >= status.applied_index)
                })
            })
        })
        .await;
    }

    async fn wait_to_retry(&mut self, started_at: Instant) {
        assert_eq!(self.cluster.node(NODE_ID).try_wait(), None, "the node has exited");
        assert!(started_at.elapsed() < TIMEOUT, "the node is still unavailable after {TIMEOUT:?}");
        let_time_pass(RETRY_INTERVAL).await;
    }
}
