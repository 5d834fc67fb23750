//! Adapts the tests' cluster launcher to measurements: any binary, production settings and blocking calls.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, THREADS_VARIABLE};
use engine::ProductId;
use reqwest::Method;
use rustix::process::Signal;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

use crate::measure::cpu_time;

/// The default number of nodes and of shards. Node `n`, counted from 0, is the preferred leader of shard `n`.
pub(crate) const DEFAULT_NODE_COUNT: u16 = 3;
/// More stock than a run can reserve, but within the per-product maximum.
pub(crate) const AMPLE_STOCK: u64 = 999_000_000;
/// Within this time after a burst, a node starts its postponed snapshots and refills its memory reserve.
pub(crate) const POSTPONED_WORK_DELAY: Duration = Duration::from_millis(2_100);

/// Runs the launcher's calls and background tasks, but no measured load.
pub(crate) static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap());

/// Returns the server's defaults in place of the settings that speed up tests.
pub(crate) fn production_settings() -> ClusterSettings {
    ClusterSettings {
        segment_bytes: 64 << 20,
        adapts_to_bursts: true,
        supports_released_binary: true,
        ..ClusterSettings::light_load()
    }
}

/// Configures a cluster whose nodes run `binary` with this process's environment.
pub(crate) fn prepare_cluster(binary: &Path, settings: ClusterSettings) -> Cluster {
    let _runtime = RUNTIME.enter();
    let mut cluster = Cluster::prepare(settings);
    for node in &mut cluster.nodes {
        node.binary = binary.to_owned();
        node.remove_env(THREADS_VARIABLE);
        node.add_env(std::env::vars().collect());
    }
    cluster
}

/// Puts `products`, which must be in the group `sample`, in a quota that a run cannot fill.
pub(crate) fn put_ample_quota(cluster: &Cluster, products: &[String]) {
    let request = ApiRequest::new(Method::PUT, "/v1/groups/sample/quotas/all").with_admin_token();
    let request = request.body(json!({ "capacity": AMPLE_STOCK, "products": products }));
    let response = RUNTIME.block_on(cluster.api.call(1, &request));
    assert!(response.is_success(), "{response:?}");
}

pub(crate) fn http_client() -> reqwest::blocking::Client {
    reqwest::blocking::ClientBuilder::from(cluster::http_client_builder()).build().unwrap()
}

/// Returns a product id that starts with `prefix` and hashes to `shard`.
pub(crate) fn product_id_on_shard(prefix: &str, shard: u16, shard_count: u16) -> String {
    let mut ids = (0..u32::MAX).map(|number| format!("{prefix}-{number}"));
    ids.find(|id| ProductId::new(id).unwrap().shard(shard_count).0 == shard).unwrap()
}

/// The shape of a cluster. Nodes are numbered from 0: the storage nodes, then the gateways.
/// A node's id is its number plus 1.
#[derive(Clone, Copy)]
pub(crate) struct Topology {
    pub(crate) storage_node_count: u16,
    pub(crate) gateway_count: u16,
    pub(crate) shard_count: u16,
    /// `None` leaves `limits.threads` to the environment, or else to the server.
    pub(crate) threads_per_node: Option<u16>,
    /// The Raft heartbeat interval. Election timeouts are set to 3 to 6 heartbeats, the server's default
    /// ratio.
    pub(crate) heartbeat_ms: u64,
}

impl Default for Topology {
    fn default() -> Topology {
        Topology {
            storage_node_count: DEFAULT_NODE_COUNT,
            gateway_count: 0,
            shard_count: DEFAULT_NODE_COUNT,
            threads_per_node: None,
            heartbeat_ms: 100,
        }
    }
}

impl Topology {
    /// Returns the numbers of the cluster's initial nodes.
    pub(crate) fn initial_nodes(&self) -> Range<u16> {
        0..self.storage_node_count + self.gateway_count
    }
}

/// A cluster's node processes, which are killed on drop.
pub(crate) struct Nodes {
    pub(crate) launcher: Cluster,
    pub(crate) topology: Topology,
}

impl Nodes {
    /// Configures a cluster without starting it.
    pub(crate) fn create(binary: &Path, topology: Topology, settings: ClusterSettings) -> Nodes {
        let settings = ClusterSettings {
            storage_node_count: topology.storage_node_count.into(),
            gateway_count: topology.gateway_count.into(),
            shard_count: topology.shard_count,
            ..settings
        };
        let mut launcher = prepare_cluster(binary, settings);
        if let Some(count) = topology.threads_per_node {
            launcher.set_env(THREADS_VARIABLE, &count.to_string());
        }

        let heartbeats = |count: u64| format!("{}ms", count * topology.heartbeat_ms);
        // A configured election timeout turns off the failover after a silence.
        if topology.heartbeat_ms != Topology::default().heartbeat_ms {
            let settings = [
                ("FLASHSALE__CLUSTER__HEARTBEAT", heartbeats(1)),
                ("FLASHSALE__CLUSTER__ELECTION_TIMEOUT_MIN", heartbeats(3)),
                ("FLASHSALE__CLUSTER__ELECTION_TIMEOUT_MAX", heartbeats(6)),
            ];
            for (name, value) in settings {
                launcher.set_env(name, &std::env::var(name).unwrap_or(value));
            }
        }
        Nodes { launcher, topology }
    }

    pub(crate) fn http_address(&self, node: u16) -> SocketAddr {
        self.launcher.ports.http_address(u64::from(node) + 1)
    }

    /// Starts the initial nodes without waiting for them.
    pub(crate) fn start(&mut self) {
        self.topology.initial_nodes().for_each(|node| self.launcher.start_node(u64::from(node) + 1));
    }

    pub(crate) fn assert_running(&mut self) {
        for id in self.launcher.running_nodes() {
            assert_eq!(self.launcher.node(id).try_wait(), None, "node {id} has exited");
        }
    }

    /// Returns the process ids of the running nodes.
    pub(crate) fn pids(&self) -> Vec<i32> {
        let running = self.launcher.nodes.iter().filter(|node| node.is_running());
        running.map(|node| node.pid().cast_signed()).collect()
    }

    /// Returns the total CPU time of the running nodes.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        self.pids().into_iter().map(cpu_time::total_nanos).sum::<u64>() as f64 / 1e9
    }

    /// Signals all nodes at once, and waits until they have exited. There is no time limit, because a node
    /// may first write a large snapshot.
    pub(crate) fn stop(&mut self, signal: Signal) {
        let running = self.launcher.running_nodes();
        running.iter().for_each(|&id| self.launcher.node(id).signal(signal));
        for node in &mut self.launcher.nodes {
            while node.is_running() {
                match node.try_wait() {
                    Some(status) => {
                        assert!(signal == Signal::KILL || status.success(), "node {}: {status}", node.id)
                    }
                    None => std::thread::sleep(Duration::from_millis(10)),
                }
            }
        }
    }
}
