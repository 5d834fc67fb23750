//! Tests rolling upgrades. Old and new builds are simulated by configuring the highest state machine version that each
//! node supports. Error messages call the state machine version the "rules version".

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command as Process, Stdio};
use std::sync::Arc;
use std::time::Duration;

use engine::command::{PutProduct, Reserve};
use engine::{Command, CommandResult, OrderId, ReservationId, SaleTerms, ScopedIdempotencyKey};
use node::replica::shard::leader::payment_admission::AdmitAllPayments;
use node::replica::shard::request::ShardOp;
use node::{ClusterChange, Cure, Error, Node, NodeAttributes, Role};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::cluster::{SHARD, node_config, put_product_command, shard_stats, wait_until};

const NEW: u16 = engine::MAX_STATE_MACHINE_VERSION;
const OLD: u16 = NEW - 1;
/// Only in the tests with five nodes. Nodes 1 to 3 hold the shard there.
const SPARE: u64 = 4;
const GATEWAY: u64 = 5;
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Environment variable that passes the data directory and the node addresses to [`run_older_node_process`].
const OLDER_NODE_ENV: &str = "FLASHSALE_TEST_OLDER_NODE";

type NodeAddresses = BTreeMap<u64, String>;

struct UpgradeCluster {
    addresses: NodeAddresses,
    data_dir: TempDir,
    nodes: BTreeMap<u64, Node>,
    reservation_count: Cell<u64>,
}

async fn start_node(
    node: u64,
    max_state_machine_version: u16,
    addresses: &NodeAddresses,
    data_dir: &Path,
) -> Result<Node, Error> {
    let listener = TcpListener::bind(&addresses[&node]).await.unwrap();
    let mut config = node_config(node, addresses.clone(), data_dir);
    config.max_state_machine_version = max_state_machine_version;
    config.replica_count = 3;
    if addresses.contains_key(&GATEWAY) {
        config.node_attributes.insert(GATEWAY, NodeAttributes { zone: None, role: Role::Gateway });
    }
    Node::start(config, listener, Arc::new(AdmitAllPayments)).await
}

impl UpgradeCluster {
    /// Starts nodes that support `version`, and creates a product with ample stock.
    async fn start(node_count: u64, version: u16) -> UpgradeCluster {
        let mut listeners = Vec::new();
        for _ in 0..node_count {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let address = |listener: TcpListener| listener.local_addr().unwrap().to_string();
        let addresses: NodeAddresses = (1..).zip(listeners.into_iter().map(address)).collect();
        let data_dir = tempfile::tempdir().unwrap();
        let mut nodes = BTreeMap::new();
        for node in 1..=node_count {
            nodes.insert(node, start_node(node, version, &addresses, data_dir.path()).await.unwrap());
        }
        let terms = SaleTerms { stock: 1_000_000, ..put_product_command(0).terms };
        let put = Command::PutProduct(Box::new(PutProduct { terms, ..put_product_command(0) }));
        let result =
            nodes[&1].router.request(SHARD, ShardOp::Command(put, None), Instant::now() + TEST_TIMEOUT).await;
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
        UpgradeCluster { addresses, data_dir, nodes, reservation_count: Cell::new(0) }
    }

    /// Restarts `node` with a new `max_state_machine_version`, while reserving units through another node.
    async fn upgrade_node(&mut self, node: u64, max_state_machine_version: u16) {
        let old_node = self.nodes.remove(&node).unwrap();
        let restarted = async {
            old_node.transfer_leadership().await;
            old_node.stop().await;
            start_node(node, max_state_machine_version, &self.addresses, self.data_dir.path()).await.unwrap()
        };
        tokio::pin!(restarted);
        let restarted = loop {
            tokio::select! {
                restarted = &mut restarted => break restarted,
                () = self.reserve_unit() => {}
            }
        };
        self.nodes.insert(node, restarted);
        self.reserve_unit().await;
    }

    /// Reserves one unit through the running node with the highest id.
    async fn reserve_unit(&self) {
        let number = self.reservation_count.get();
        let buyer = format!("buyer-{number}");
        let reserve = Reserve {
            reservation: ReservationId::new(SHARD, 1, number),
            order: OrderId::new(SHARD, 1, number),
            product: put_product_command(0).product,
            buyer: buyer.parse().unwrap(),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        };
        let scoped_key = ScopedIdempotencyKey { principal: buyer, route: "POST".into(), key: "1".into() };
        let op = ShardOp::Command(Command::Reserve(reserve), Some(scoped_key));
        let receiving_node = self.nodes.values().next_back().unwrap();
        // An error leaves the outcome unknown, so retry with the same idempotency key, as clients do.
        wait_until("a unit is reserved", async || {
            match receiving_node.router.request(SHARD, op.clone(), Instant::now() + TEST_TIMEOUT).await {
                Ok(CommandResult::Done { .. }) => true,
                Ok(CommandResult::Refused(refusal)) => panic!("buyer {number} was refused: {refusal:?}"),
                Err(_) => false,
            }
        })
        .await;
        self.reservation_count.set(number + 1);
    }

    fn active_state_machine_versions(&self) -> Vec<u16> {
        self.nodes.values().map(|node| shard_stats(node).active_state_machine_version()).collect()
    }

    async fn await_version(&self, version: u16) {
        wait_until(&format!("version {version} is active on all nodes"), async || {
            self.active_state_machine_versions().iter().all(|&active| active == version)
        })
        .await;
    }

    /// Waits until the shard's leader has decided to stay at `version`, and the status names `nodes` as the reason.
    async fn await_held_back(&self, version: u16, nodes: &[u64]) {
        wait_until(&format!("nodes {nodes:?} hold back the next version"), async || {
            let progress = self.nodes[&1].membership.upgrade_progress().await.unwrap();
            assert_eq!(progress.active_version, version);
            progress.awaited_nodes.iter().eq(nodes)
                && self.nodes.values().any(|node| {
                    node.config.max_state_machine_version > version
                        && shard_stats(node).agreed_state_machine_version() == version
                })
        })
        .await;
    }

    async fn stop(self) {
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }

    /// Waits until every node has applied all reservations, and asserts that their state hashes match.
    async fn assert_consistent(&self) {
        let last_index = self.nodes.values().map(|node| shard_stats(node).applied_index()).max().unwrap();
        wait_until("all nodes have applied the last entry", async || {
            self.nodes.values().all(|node| shard_stats(node).applied_index() >= last_index)
        })
        .await;
        let reports = self.nodes[&1].cluster_view.replica_reports(SHARD, true, None).await;
        let hashes = |replica: usize| reports[replica].audit.as_ref().unwrap().recent_state_hashes.clone();
        assert_eq!(reports.len(), 3);
        let first_hashes: BTreeMap<u64, u64> = hashes(0).into_iter().collect();
        assert!(first_hashes.contains_key(&last_index));
        for replica in 1..3 {
            let common: Vec<_> =
                hashes(replica).into_iter().filter(|(index, _)| first_hashes.contains_key(index)).collect();
            assert!(common.iter().any(|(index, _)| *index == last_index));
            assert!(common.iter().all(|(index, hash)| first_hashes[index] == *hash));
        }
    }
}

#[tokio::test(flavor = "local")]
async fn new_version_activates_once_all_nodes_support_it_and_old_nodes_cannot_rejoin() {
    let mut cluster = UpgradeCluster::start(3, OLD).await;
    cluster.upgrade_node(2, NEW).await;
    cluster.upgrade_node(1, NEW).await;
    // Node 3 supports only the old version, so the new one must stay inactive. If it became active, node 3
    // would exit and end this test process.
    wait_until("node 1 leads again and has polled both peers", async || {
        cluster.reserve_unit().await;
        shard_stats(&cluster.nodes[&1]).agreed_state_machine_version() == OLD
    })
    .await;
    assert_eq!(cluster.active_state_machine_versions(), [OLD; 3]);

    cluster.upgrade_node(3, NEW).await;
    wait_until("the new version is active on all nodes", async || {
        cluster.reserve_unit().await;
        cluster.active_state_machine_versions() == [NEW; 3]
    })
    .await;
    cluster.reserve_unit().await;
    cluster.assert_consistent().await;

    // An old node exits when it finds the new version in its log.
    cluster.nodes.remove(&2).unwrap().stop().await;
    let stdout = run_older_node(&cluster).await;
    assert!(stdout.contains(&format!("shard 0 requires rules version {NEW} from ")), "{stdout}");
    assert!(
        stdout.contains(&format!("this node supports only versions 1 to {OLD}"))
            && stdout.contains("start this node with a newer flashsale")
    );

    // An old node fails to start when it finds the new version in its snapshot.
    let node_3 = cluster.nodes.remove(&3).unwrap();
    let restarted = start_node(2, NEW, &cluster.addresses, cluster.data_dir.path()).await.unwrap();
    cluster.nodes.insert(2, restarted);
    node_3.backups.take_backup_snapshot(SHARD, Instant::now() + TEST_TIMEOUT).await.unwrap();
    node_3.stop().await;
    let error =
        start_node(3, OLD, &cluster.addresses, cluster.data_dir.path()).await.err().unwrap().to_string();
    assert!(
        error.contains(&format!(
            "needs rules version {NEW}, but this build supports 1 to {OLD}; upgrade to a newer flashsale"
        )),
        "{error}"
    );
    cluster.reserve_unit().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn version_waits_for_nodes_without_a_replica_and_an_older_gateway_is_then_not_ready() {
    let mut cluster = UpgradeCluster::start(5, OLD).await;
    cluster.await_version(OLD).await;

    for node in 1..=3 {
        cluster.upgrade_node(node, NEW).await;
    }
    cluster.await_held_back(OLD, &[SPARE, GATEWAY]).await;
    cluster.upgrade_node(GATEWAY, NEW).await;
    cluster.await_held_back(OLD, &[SPARE]).await;
    cluster.upgrade_node(SPARE, NEW).await;
    cluster.await_version(NEW).await;

    cluster.upgrade_node(GATEWAY, OLD).await;
    wait_until("the gateway asks for a newer release", async || {
        let reason = cluster.nodes[&GATEWAY].readiness.stale_reads_reason();
        reason.is_some_and(|reason| reason.contains("start this node with a newer flashsale"))
    })
    .await;

    cluster.upgrade_node(GATEWAY, NEW).await;
    wait_until("the gateway is ready", async || {
        let gateway = &cluster.nodes[&GATEWAY];
        gateway.remote_cache.is_following(SHARD) && gateway.readiness.stale_reads_reason().is_none()
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn cluster_heals_while_a_stopped_gateway_holds_back_the_version_and_then_waits_for_the_evacuated_node()
{
    let mut cluster = UpgradeCluster::start(5, OLD).await;
    cluster.await_version(OLD).await;
    cluster.nodes.remove(&GATEWAY).unwrap().stop().await;
    for node in 1..=SPARE {
        cluster.upgrade_node(node, NEW).await;
    }
    cluster.await_held_back(OLD, &[GATEWAY]).await;

    cluster.nodes.remove(&3).unwrap().stop().await;
    let membership = &cluster.nodes[&1].membership;
    let change = async |change: ClusterChange| {
        wait_until(&format!("{change} has started"), async || {
            membership.change_cluster(&change, false).await.is_ok()
        })
        .await;
        wait_until(&format!("{change} is complete"), async || {
            membership.cluster_layout().await.is_ok_and(|(_, progress)| progress.is_done)
        })
        .await;
    };
    change(ClusterChange::Heal { cure: Cure::Evacuate, node: 3 }).await;
    cluster.await_held_back(OLD, &[3, GATEWAY]).await;

    change(ClusterChange::Remove { node: GATEWAY }).await;
    cluster.await_held_back(OLD, &[3]).await;
    change(ClusterChange::Remove { node: 3 }).await;
    cluster.await_version(NEW).await;
    cluster.stop().await;
}

/// Runs node 2 with the old version in a child process, asserts that it exits with status 1 and returns its output.
async fn run_older_node(cluster: &UpgradeCluster) -> String {
    let addresses = cluster.addresses.values().cloned().collect::<Vec<_>>().join(" ");
    let mut process = Process::new(std::env::current_exe().unwrap());
    process
        .args(["--exact", "upgrade::run_older_node_process", "--ignored", "--nocapture"])
        .env(OLDER_NODE_ENV, format!("{} {addresses}", cluster.data_dir.path().display()))
        .env("NO_COLOR", "1")
        .stderr(Stdio::null());
    let output = tokio::task::spawn_blocking(move || process.output()).await.unwrap().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{stdout}");
    stdout
}

#[tokio::test(flavor = "local")]
#[ignore = "runs as a child process of the test above"]
async fn run_older_node_process() {
    let Ok(value) = std::env::var(OLDER_NODE_ENV) else { return };
    let (data_dir, addresses) = value.split_once(' ').unwrap();
    let addresses: NodeAddresses = (1..).zip(addresses.split(' ').map(str::to_owned)).collect();
    tracing_subscriber::fmt().init();
    let _node = start_node(2, OLD, &addresses, Path::new(data_dir)).await.unwrap();
    wait_until("the node exits this process", async || false).await;
}
