//! A three-node test cluster with one shard, led by node 1.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::command::PutProduct;
use engine::{Command, Description, LogTime, Money, PaymentMode, Settled, ShardId, Span};
use futures_util::StreamExt;
use raft::node::{Config, Ground, Node, Timing};
use raft::shard::gate::Open;
use raft::shard::request::Ask;
use raft::shard::stats::ShardStats;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const SHARD: ShardId = ShardId(0);
pub(crate) const TIMING: Timing = Timing {
    heartbeat: Duration::from_millis(100),
    election_min: Duration::from_secs(1),
    election_max: Duration::from_secs(2),
};
/// Time after which a waiting test fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// Number of products put concurrently.
const AT_ONCE: usize = 1_000;

pub(crate) struct Cluster {
    pub(crate) leader: Node,
    pub(crate) others: Vec<Node>,
    pub(crate) data: TempDir,
}

impl Cluster {
    pub(crate) async fn start() -> Cluster {
        Cluster::start_on(TIMING, |_, _| Ground::machine()).await
    }

    /// Starts each node with the environment that `env` returns for its id and the member addresses.
    pub(crate) async fn start_on(
        timing: Timing,
        ground: impl Fn(u64, &BTreeMap<u64, String>) -> Ground,
    ) -> Cluster {
        let data = tempfile::tempdir().unwrap();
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
            let config = Config { timing, ..config(node, members.clone(), data.path()) };
            let ground = ground(node, &members);
            nodes.push(Node::start_on(ground, config, listener, Arc::new(Open)).await.unwrap());
        }
        let cluster = Cluster { leader: nodes.remove(0), others: nodes, data };
        until("all nodes know node 1 as the leader", async || {
            cluster.nodes().all(|node| node.leaders().all(|(_, leader)| leader == Some(1)))
        })
        .await;
        cluster
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        std::iter::once(&self.leader).chain(&self.others)
    }

    /// Waits until every node has the same applied index as the leader.
    pub(crate) async fn settled(&self) {
        until("all nodes have the same applied index", async || {
            let applied = stats(&self.leader).applied_index();
            self.nodes().all(|node| stats(node).applied_index() == applied)
        })
        .await;
    }

    pub(crate) async fn stop(self) {
        for node in self.others.into_iter().chain([self.leader]) {
            node.stop().await;
        }
    }
}

pub(crate) fn config(node: u64, members: BTreeMap<u64, String>, data: &Path) -> Config {
    Config {
        cluster: "test".to_owned(),
        node,
        http: String::new(),
        members,
        shards: 1,
        data: data.join(node.to_string()),
        timing: TIMING,
        segment_bytes: 4 << 20,
        cache_bytes: 16 << 20,
        snapshot_log_bytes: 64 << 20,
        kept_entries: Config::KEPT_ENTRIES,
        rules: engine::RULES,
    }
}

pub(crate) fn stats(node: &Node) -> &ShardStats {
    node.shard_stats().next().expect("the node hosts one shard").1
}

pub(crate) async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let waited = timeout(PATIENCE, async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    });
    waited.await.unwrap_or_else(|_| panic!("timed out waiting until {what}"));
}

/// Puts one product for each of `numbers` through `node`.
pub(crate) async fn put(node: &Node, numbers: std::ops::Range<usize>) {
    let puts = futures_util::stream::iter(numbers.map(|number| async move {
        let command = Command::PutProduct(Box::new(product(number)));
        node.ask(SHARD, Ask::Command(command, None), Instant::now() + PATIENCE).await
    }));
    let mut answers = puts.buffer_unordered(AT_ONCE);
    while let Some(answer) = answers.next().await {
        assert!(matches!(answer, Ok(Settled::Done { .. })), "{answer:?}");
    }
}

pub(crate) fn product(number: usize) -> PutProduct {
    let description = Description {
        name: "A thing".parse().unwrap(),
        price: Money { amount: 100, currency: "usd".parse().unwrap() },
        stock: 7,
        max_per_buyer: 2,
        max_per_buyer_in_group: None,
        hold: Span::from_secs(60),
        opens_at: LogTime(0),
        closes_at: None,
        payment: PaymentMode::External,
        lanes: 1,
    };
    PutProduct { product: format!("product-{number}").parse().unwrap(), description, if_revision: None }
}
