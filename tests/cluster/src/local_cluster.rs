//! A cluster of real processes on the local machine.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use engine::ProductId;
use relay::ProxyNetwork;
use tempfile::TempDir;

use crate::api::Api;
use crate::cli::{CliOutput, RunningCommand};
use crate::client::ClusterClient;
use crate::environment::{self, flashsale_binary};
use crate::failure_report::{self, Timeline};
use crate::machine_share::ClusterPermit;
use crate::node::Node;
use crate::settings::{ADMIN_TOKEN, ClusterPorts, ClusterSettings, NodeRole, TLS_DIRECTORY};
use crate::tls::{TlsProxy, run_certs_command};
use crate::wait::wait_until;

/// Time allowed for a cluster or node to become ready, even while the machine is running a build.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Time allowed for a certificate reload. It is generous because a node checks its certificate files only
/// once a second, and then waits for them to stop changing.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Message that a node logs after it reloads its certificates.
const RELOADED_MESSAGE: &str = "reloaded the peer certificates";
/// Number of log lines printed per node on failure.
const LOG_TAIL_LINES: usize = 40;

/// A cluster of real processes, killed on drop.
///
/// If dropped during a panic, it prints the test's random seed, the timeline of the test's actions, the tail
/// of each node's log and finally the panic message.
#[derive(Debug)]
pub struct Cluster {
    pub seed: u64,
    pub api: Api,
    pub timeline: Timeline,
    pub nodes: Vec<Node>,
    pub ports: ClusterPorts,
    pub(super) network: Option<ProxyNetwork>,
    /// Proxies that let plain HTTP clients reach HTTPS nodes.
    _tls_proxies: Vec<TlsProxy>,
    directory: TempDir,
    pub(super) settings: ClusterSettings,
    /// Role and configuration file of each node that [`Cluster::start_joining_nodes`] started.
    pub(super) joined_nodes: BTreeMap<u64, (NodeRole, PathBuf)>,
    // This cluster's reserved share of the machine. It is dropped last, so that a waiting test starts only
    // after this cluster is gone.
    machine_slot: ClusterPermit,
}

impl Cluster {
    /// Starts a cluster and waits until it is ready.
    pub async fn start(settings: ClusterSettings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.start_all().await;
        cluster
    }

    /// Starts a cluster with proxied peer connections, so that [`Cluster::set_link`] can disrupt them.
    pub async fn start_with_proxies(settings: ClusterSettings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.install_proxies();
        cluster.start_all().await;
        cluster
    }

    /// Routes the connections between the cluster's initial nodes through proxies. Call this before starting
    /// any node.
    pub fn install_proxies(&mut self) {
        let nodes = self.settings.initial_nodes();
        let addresses = nodes.iter().map(|&node| (node, self.ports.peer_address(node))).collect();
        let network = ProxyNetwork::start(&addresses, self.seed).expect("free ports");
        nodes.iter().for_each(|&node| self.node(node).add_env(network.proxy_env_vars(node)));
        self.network = Some(network);
    }

    /// Starts all nodes for the first time and waits until they are ready.
    pub async fn start_all(&mut self) {
        self.start_and_wait(&self.settings.initial_nodes()).await;
    }

    pub fn start_node(&mut self, node: u64) {
        self.timeline.record(format!("start {node}"));
        let config =
            self.joined_nodes.get(&node).map_or_else(|| self.config_path(), |(_, config)| config.clone());
        self.node(node).start(&config);
    }

    /// Starts a stopped node with its own configuration file.
    pub fn start_node_with_config(&mut self, node: u64, config_path: &Path) {
        self.timeline.record(format!("start {node} with {}", config_path.display()));
        self.node(node).start(config_path);
    }

    /// Starts stopped nodes and waits until the cluster is ready.
    pub async fn start_and_wait(&mut self, nodes: &[u64]) {
        nodes.iter().for_each(|&node| self.start_node(node));
        self.wait_until_ready().await;
    }

    /// Sets an environment variable for later starts of every node.
    pub fn set_env(&mut self, name: &str, value: &str) {
        self.nodes.iter_mut().for_each(|node| node.set_env(name, value));
    }

    /// Creates the directory and configuration of a cluster without starting any node.
    pub fn prepare(settings: ClusterSettings) -> Cluster {
        failure_report::record_panics();
        let machine_slot = ClusterPermit::acquire(settings.machine_share);
        let directory = tempfile::tempdir_in(environment::scratch_dir()).expect("a directory");
        let ports = ClusterPorts::find_free(machine_slot.index);
        std::fs::write(directory.path().join("cluster.toml"), settings.to_toml(ports))
            .expect("file is written");
        let ids = settings.initial_nodes().into_iter().chain(settings.spare_nodes.iter().copied());
        let nodes =
            ids.map(|id| Node::new(id, ports.http_address(id), directory.path(), settings.extra_log_filter));
        let nodes: Vec<Node> = nodes.collect();
        let mut addresses: Vec<(u64, SocketAddr)> =
            nodes.iter().map(|node| (node.id, node.http_address)).collect();
        let mut tls_proxies = Vec::new();
        if settings.has_tls {
            run_certs_command(&directory.path().join("cluster.toml"), &[]);
            for (_, address) in &mut addresses {
                let proxy = TlsProxy::start(*address, directory.path().join(TLS_DIRECTORY).join("ca.crt"));
                *address = proxy.address;
                tls_proxies.push(proxy);
            }
        }
        let client = ClusterClient::new(addresses);
        client.set_members(settings.initial_nodes());
        Cluster {
            seed: environment::seed(),
            api: Api { client },
            timeline: Timeline::start(),
            nodes,
            ports,
            network: None,
            _tls_proxies: tls_proxies,
            directory,
            settings,
            joined_nodes: BTreeMap::new(),
            machine_slot,
        }
    }

    pub fn shard_count(&self) -> u16 {
        self.settings.shard_count
    }

    pub fn shard_of(&self, product: &str) -> u16 {
        ProductId::new(product).expect("a well-formed id").shard(self.settings.shard_count).0
    }

    pub fn config_path(&self) -> PathBuf {
        self.file_path("cluster.toml")
    }

    pub fn file_path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Rewrites the configuration with `settings` and new ports. Running nodes are unaffected.
    pub fn reconfigure_on_new_ports(&mut self, settings: &ClusterSettings) {
        self.ports = ClusterPorts::find_free(self.machine_slot.index);
        std::fs::write(self.config_path(), settings.to_toml(self.ports)).expect("file is written");
    }

    /// Writes a separate configuration file in which node `new` replaces node `old`, and returns its path.
    pub fn write_replacement_config(&self, old: u64, new: u64) -> PathBuf {
        let members = self.api.client.members().into_iter();
        let nodes: Vec<u64> = members.map(|node| if node == old { new } else { node }).collect();
        let path = self.file_path(&format!("cluster-with-{new}.toml"));
        std::fs::write(&path, self.settings.to_toml_with_nodes(self.ports, &nodes)).expect("file is written");
        path
    }

    /// Writes the configuration of a second cluster with its own data directory, and returns its path.
    pub fn write_other_cluster_config(
        &self,
        name: &'static str,
        nodes: &[u64],
        has_payment_provider: bool,
    ) -> PathBuf {
        let settings = ClusterSettings { name, has_payment_provider, ..self.settings.clone() };
        let text = settings
            .to_toml_with_nodes(self.ports, nodes)
            .replace("data = \"nodes\"", &format!("data = \"{name}\""));
        let path = self.file_path(&format!("{name}.toml"));
        std::fs::write(&path, text).expect("file is written");
        path
    }

    pub fn data_dir(&self, node: u64) -> PathBuf {
        self.directory.path().join("nodes").join(format!("node-{node}"))
    }

    pub fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("node is in the cluster")
    }

    pub fn running_nodes(&self) -> Vec<u64> {
        self.nodes.iter().filter(|node| node.is_running()).map(|node| node.id).collect()
    }

    /// Waits until every running node is ready and knows a leader for every shard.
    pub async fn wait_until_ready(&mut self) {
        let (api, running) = (self.api.clone(), self.running_nodes());
        wait_until("the cluster is ready", environment::time_limit(READY_TIMEOUT), || {
            all_ready(&api, &running)
        })
        .await;
        self.timeline.record(format!("ready: {running:?}"));
    }

    pub fn certificate_path(&self, name: &str) -> PathBuf {
        self.file_path(TLS_DIRECTORY).join(name)
    }

    /// Runs `flashsale certs` with `args` and waits until every node has reloaded its certificates.
    pub async fn change_certificates(&self, args: &[&str]) {
        let reload_counts =
            || self.nodes.iter().map(|node| node.count_in_log(RELOADED_MESSAGE)).collect::<Vec<_>>();
        let before = reload_counts();
        run_certs_command(&self.config_path(), args);
        let all_reloaded =
            || std::future::ready(reload_counts().iter().zip(&before).all(|(count, before)| count > before));
        wait_until("every node has reloaded its certificates", RELOAD_TIMEOUT, all_reloaded).await;
        self.timeline.record(format!("certificates: {args:?}"));
    }

    /// Returns a command that runs `program` in the cluster's directory. Its environment has only the
    /// variables that point the flashsale CLI at `nodes`.
    pub fn command(&self, program: impl AsRef<Path>, nodes: &[u64]) -> Command {
        let scheme = if self.settings.has_tls { "https" } else { "http" };
        let urls: Vec<_> =
            nodes.iter().map(|&node| format!("{scheme}://{}", self.ports.http_address(node))).collect();
        let mut command = Command::new(program.as_ref());
        command.current_dir(self.directory.path()).env_clear();
        command.env("FLASHSALE_URL", urls.join(",")).env("FLASHSALE_TOKEN", ADMIN_TOKEN);
        command.envs(self.settings.has_tls.then(|| ("FLASHSALE_CA", self.certificate_path("ca.crt"))));
        command
    }

    /// Starts the `flashsale` CLI, pointed at `nodes`. `args` is split at spaces.
    pub fn spawn_cli(&self, nodes: &[u64], args: &str) -> RunningCommand {
        self.timeline.record(format!("flashsale {args} at {nodes:?}"));
        RunningCommand::spawn(self.command(flashsale_binary(), nodes).args(args.split_whitespace()))
    }

    /// Like [`Cluster::spawn_cli`], but waits for the output.
    pub async fn run_cli(&self, nodes: &[u64], args: &str) -> CliOutput {
        let output = self.spawn_cli(nodes, args).wait().await;
        self.timeline.record(format!("{output:?}"));
        output
    }
}

async fn all_ready(api: &Api, nodes: &[u64]) -> bool {
    for &node in nodes {
        if !api.is_ready(node).await {
            return false;
        }
        let leaders = api.leaders(node).await;
        if leaders.is_empty() || leaders.contains(&None) {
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
        eprintln!(
            "\n--- timeline; reproduce with FLASHSALE_SEED={}\n{}\n",
            self.seed,
            self.timeline.render()
        );
        for node in &mut self.nodes {
            let (id, status) = (node.id, node.describe_status());
            eprintln!("--- node {id} {status}; log tail:\n{}\n", node.log_tail(LOG_TAIL_LINES));
        }
        if std::env::var_os("FLASHSALE_KEEP").is_some() {
            self.directory.disable_cleanup(true);
            eprintln!("--- kept: {}", self.directory.path().display());
        }
        eprintln!("--- failure, FLASHSALE_SEED={}: {}", self.seed, failure_report::last_panic());
    }
}
