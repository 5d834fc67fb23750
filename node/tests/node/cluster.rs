//! A three-node test cluster with one shard, led by node 1.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::command::PutProduct;
use engine::{Command, CommandResult, DurationMillis, Money, PaymentMode, SaleTerms, ShardId, UnixMillis};
use futures_util::StreamExt;
use node::replica::shard::leader::payment_admission::AdmitAllPayments;
use node::replica::shard::request::ShardOp;
use node::replica::shard::stats::ShardStats;
use node::{Config, Node, NodeEnvironment, RaftTiming};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const SHARD: ShardId = ShardId(0);
pub(crate) const RAFT_TIMING: RaftTiming = RaftTiming {
    heartbeat: Duration::from_millis(100),
    election_min: Duration::from_secs(1),
    election_max: Duration::from_secs(2),
    detects_silence: false,
};
/// Time after which a waiting test fails.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
const PRODUCT_PUT_CONCURRENCY: usize = 1_000;

pub(crate) struct Cluster {
    pub(crate) leader: Node,
    pub(crate) followers: Vec<Node>,
    pub(crate) data_dir: TempDir,
}

impl Cluster {
    pub(crate) async fn start() -> Cluster {
        Cluster::start_with_env(RAFT_TIMING, |_, _| NodeEnvironment::real()).await
    }

    /// Starts each node with the environment that `make_env` returns for its id and the member addresses.
    pub(crate) async fn start_with_env(
        timing: RaftTiming,
        make_env: impl Fn(u64, &BTreeMap<u64, String>) -> NodeEnvironment,
    ) -> Cluster {
        let data_dir = tempfile::tempdir().unwrap();
        let mut listeners = BTreeMap::new();
        for node in 1..=3 {
            listeners.insert(node, TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let members: BTreeMap<u64, String> = listeners
            .iter()
            .map(|(&node, listener)| (node, listener.local_addr().unwrap().to_string()))
            .collect();
        let mut nodes = Vec::new();
        for (node, listener) in listeners {
            let config = Config { timing, ..node_config(node, members.clone(), data_dir.path()) };
            let env = make_env(node, &members);
            nodes
                .push(Node::start_with_env(env, config, listener, Arc::new(AdmitAllPayments)).await.unwrap());
        }
        let cluster = Cluster { leader: nodes.remove(0), followers: nodes, data_dir };
        wait_until("all nodes know node 1 as the leader", async || {
            cluster.nodes().all(|node| node.replicas.leaders().all(|(_, leader)| leader == Some(1)))
        })
        .await;
        cluster
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        std::iter::once(&self.leader).chain(&self.followers)
    }

    /// Waits until every node has the same applied index as the leader.
    pub(crate) async fn wait_until_all_applied(&self) {
        wait_until("all nodes have the same applied index", async || {
            let applied = shard_stats(&self.leader).applied_index();
            self.nodes().all(|node| shard_stats(node).applied_index() == applied)
        })
        .await;
    }

    pub(crate) async fn stop(self) {
        for node in self.followers.into_iter().chain([self.leader]) {
            node.stop().await;
        }
    }
}

pub(crate) fn node_config(node: u64, peer_addresses: BTreeMap<u64, String>, data_dir: &Path) -> Config {
    Config {
        cluster_name: "test".to_owned(),
        node,
        http_address: String::new(),
        replica_count: Config::default_replica_count(peer_addresses.len()),
        node_attributes: BTreeMap::new(),
        peer_addresses,
        shard_count: 1,
        data_dir: data_dir.join(node.to_string()),
        timing: RAFT_TIMING,
        segment_bytes: 4 << 20,
        log_cache_bytes: 16 << 20,
        snapshot_log_bytes: 64 << 20,
        postpones_snapshots: false,
        retained_entry_count: Config::DEFAULT_RETAINED_ENTRY_COUNT,
        journal_retention: node::JournalRetention::default(),
        archive_after: None,
        auto_heal_after: None,
        is_bootstrap_allowed: true,
        max_state_machine_version: engine::MAX_STATE_MACHINE_VERSION,
    }
}

pub(crate) fn shard_stats(node: &Node) -> &ShardStats {
    node.replicas.shard_stats().next().expect("the node hosts one shard").1
}

pub(crate) async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = timeout(TEST_TIMEOUT, async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    });
    wait.await.unwrap_or_else(|_| panic!("timed out waiting until {description}"));
}

pub(crate) async fn put_products(node: &Node, product_numbers: std::ops::Range<usize>) {
    let puts = futures_util::stream::iter(product_numbers.map(|number| async move {
        let command = Command::PutProduct(Box::new(put_product_command(number)));
        node.router.request(SHARD, ShardOp::Command(command, None), Instant::now() + TEST_TIMEOUT).await
    }));
    let mut results = puts.buffer_unordered(PRODUCT_PUT_CONCURRENCY);
    while let Some(result) = results.next().await {
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
    }
}

pub(crate) fn put_product_command(number: usize) -> PutProduct {
    let terms = SaleTerms {
        name: "A thing".parse().unwrap(),
        price: Money { amount: 100, currency: "usd".parse().unwrap() },
        stock: 7,
        max_per_buyer: 2,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(60),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    };
    PutProduct { product: format!("product-{number}").parse().unwrap(), terms, if_revision: None }
}
