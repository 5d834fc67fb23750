//! A cluster of real processes on the local machine.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;

use crate::api::Api;
use crate::certificates::{TLS_DIRECTORY, run_certs};
use crate::client::ClusterClient;
use crate::network::ProxyNetwork;
use crate::node::Node;
use crate::settings::{Ports, Settings};
use crate::slot::ClusterSlot;
use crate::timeline::Timeline;
use crate::tls_proxy::TlsProxy;
use crate::wait::until;
use crate::{build_paths, last_panic, rng};

/// Node ids of a cluster of the default size.
pub const NODES: [u64; 3] = [1, 2, 3];

/// Time allowed for a cluster or node to become ready, even while the machine is running a build.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of log lines printed per node on failure.
const LOG_LINES: usize = 40;

/// A cluster of real processes, killed on drop.
///
/// If dropped during a panic, it prints the seed, the timeline, the tail of each node's log and finally the
/// panic message.
#[derive(Debug)]
pub struct Cluster {
    pub seed: u64,
    pub api: Api,
    pub timeline: Timeline,
    pub nodes: Vec<Node>,
    pub ports: Ports,
    pub(super) network: Option<ProxyNetwork>,
    /// Proxies that let plain HTTP clients reach HTTPS nodes.
    _tls_proxies: Vec<TlsProxy>,
    directory: TempDir,
    settings: Settings,
    // Dropped last, so that the next test starts only after this cluster is gone.
    slot: ClusterSlot,
}

impl Cluster {
    /// Starts a cluster and waits until it is ready.
    pub async fn start(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.start_all().await;
        cluster
    }

    /// Starts a cluster whose peer connections go through proxies, for [`Cluster::set_link`].
    pub async fn start_with_proxies(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.install_proxies().await;
        cluster.start_all().await;
        cluster
    }

    /// Routes peer connections through proxies. Call this before starting any node.
    pub async fn install_proxies(&mut self) {
        let network = ProxyNetwork::start(self.ports, self.seed).await;
        NODES.into_iter().for_each(|node| self.node(node).add_env(network.environment(node)));
        self.network = Some(network);
    }

    /// Starts all nodes for the first time and waits until they are ready.
    pub async fn start_all(&mut self) {
        (1..=self.settings.nodes).for_each(|node| self.start_node(node));
        self.wait_until_ready().await;
    }

    /// Creates the directory and configuration of a cluster without starting any node.
    pub fn prepare(settings: Settings) -> Cluster {
        last_panic::install_hook();
        let slot = if settings.exclusive { ClusterSlot::acquire_all() } else { ClusterSlot::acquire() };
        let seed = rng::seed();
        let directory = tempfile::tempdir_in(build_paths::scratch_dir()).expect("a directory");
        let ports = Ports::find_free(slot.index);
        std::fs::write(directory.path().join("cluster.toml"), settings.to_toml(ports))
            .expect("file is written");
        let ids = (1..=settings.nodes).chain(settings.spares.iter().copied());
        let nodes = ids.map(|id| Node::new(id, ports.http(id), directory.path(), settings.extra_log_filter));
        let nodes: Vec<Node> = nodes.collect();
        let mut addresses: Vec<(u64, SocketAddr)> = nodes.iter().map(|node| (node.id, node.http)).collect();
        let mut tls_proxies = Vec::new();
        if settings.tls {
            run_certs(&directory.path().join("cluster.toml"), &[]);
            for (_, address) in &mut addresses {
                let proxy = TlsProxy::start(*address, directory.path().join(TLS_DIRECTORY).join("ca.crt"));
                *address = proxy.address;
                tls_proxies.push(proxy);
            }
        }
        let client = ClusterClient::new(addresses);
        client.set_members(1..=settings.nodes);
        Cluster {
            seed,
            api: Api { client },
            timeline: Timeline::new(seed),
            nodes,
            ports,
            network: None,
            _tls_proxies: tls_proxies,
            directory,
            settings,
            slot,
        }
    }

    /// Returns the path of the configuration file.
    pub fn config(&self) -> PathBuf {
        self.file("cluster.toml")
    }

    /// Returns the path of a file in the cluster's directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Rewrites the configuration with `settings` and new ports. Running nodes are unaffected.
    pub fn reconfigure_on_new_ports(&mut self, settings: &Settings) {
        self.ports = Ports::find_free(self.slot.index);
        std::fs::write(self.config(), settings.to_toml(self.ports)).expect("file is written");
    }

    /// Writes a separate configuration in which `new` replaces `old`, and returns its path.
    pub fn config_replacing(&self, old: u64, new: u64) -> PathBuf {
        let members = self.api.client.members().into_iter();
        let nodes: Vec<u64> = members.map(|node| if node == old { new } else { node }).collect();
        let path = self.file(&format!("cluster-with-{new}.toml"));
        std::fs::write(&path, self.settings.to_toml_with_nodes(self.ports, &nodes)).expect("file is written");
        path
    }

    /// Writes the configuration of a second cluster with its own data directory, and returns its path.
    pub fn other_cluster_config(&self, name: &'static str, nodes: &[u64], has_provider: bool) -> PathBuf {
        let settings = Settings { name, has_provider, ..self.settings.clone() };
        let text = settings
            .to_toml_with_nodes(self.ports, nodes)
            .replace("data = \"nodes\"", &format!("data = \"{name}\""));
        let path = self.file(&format!("{name}.toml"));
        std::fs::write(&path, text).expect("file is written");
        path
    }

    /// Returns a node's data directory.
    pub fn data_dir(&self, node: u64) -> PathBuf {
        self.directory.path().join("nodes").join(format!("node-{node}"))
    }

    /// Returns the node with this id.
    pub fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("node is in the cluster")
    }

    /// Returns the ids of the running nodes.
    pub fn running_nodes(&self) -> Vec<u64> {
        self.nodes.iter().filter(|node| node.is_running()).map(|node| node.id).collect()
    }

    /// Waits until every running node is ready and knows a leader for every shard.
    pub async fn wait_until_ready(&mut self) {
        let (api, running) = (self.api.clone(), self.running_nodes());
        until("the cluster is ready", READY_TIMEOUT, || all_ready(&api, &running)).await;
        self.timeline.record(format!("ready: {running:?}"));
    }
}

async fn all_ready(api: &Api, nodes: &[u64]) -> bool {
    for &node in nodes {
        if !api.is_ready(node).await {
            return false;
        }
        let shards = api.shards(node).await.unwrap_or_default();
        if shards.is_empty() || shards.iter().any(|shard| shard.leader.is_none()) {
            return false;
        }
    }
    true
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        eprintln!("\n--- timeline; reproduce with {}", self.timeline.render());
        for node in &mut self.nodes {
            let (id, status) = (node.id, node.describe_status());
            eprintln!("--- node {id} {status}; log tail:\n{}\n", node.log_tail(LOG_LINES));
        }
        if std::env::var_os("FLASHSALE_KEEP").is_some() {
            self.directory.disable_cleanup(true);
            eprintln!("--- kept: {}", self.directory.path().display());
        }
        eprintln!("--- failure, FLASHSALE_SEED={}: {}", self.seed, last_panic::message());
    }
}
