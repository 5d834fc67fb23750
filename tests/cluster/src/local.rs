//! A cluster of real processes on the local machine.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;

use crate::api::Api;
use crate::built;
use crate::certificates::{DIRECTORY, certify};
use crate::chance;
use crate::door::Door;
use crate::node::Node;
use crate::reason;
use crate::settings::{Ports, Settings};
use crate::story::Story;
use crate::tunnel::Tunnel;
use crate::turn::Turn;
use crate::wait::until;
use crate::wires::Wires;

/// Node ids of a cluster of the default size.
pub const NODES: [u64; 3] = [1, 2, 3];

/// Time allowed for a cluster or node to become ready, even while the machine is running a build.
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(30);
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
    pub story: Story,
    pub nodes: Vec<Node>,
    pub ports: Ports,
    pub(super) wires: Option<Wires>,
    /// Proxies that let plain HTTP clients reach HTTPS nodes.
    _tunnels: Vec<Tunnel>,
    directory: TempDir,
    settings: Settings,
    // Dropped last, so that the next test starts only after this cluster is gone.
    turn: Turn,
}

impl Cluster {
    /// Starts a cluster and waits until it is ready.
    pub async fn start(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.begin().await;
        cluster
    }

    /// Starts a cluster whose peer connections go through proxies, for [`Cluster::set_link`].
    pub async fn wired(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.string_wires().await;
        cluster.begin().await;
        cluster
    }

    /// Routes peer connections through proxies. Call this before starting any node.
    pub async fn string_wires(&mut self) {
        let wires = Wires::string(self.ports, self.seed).await;
        NODES.into_iter().for_each(|node| self.node(node).told(wires.environment(node)));
        self.wires = Some(wires);
    }

    /// Starts all nodes for the first time and waits until they are ready.
    pub async fn begin(&mut self) {
        (1..=self.settings.nodes).for_each(|node| self.start_node(node));
        self.ready().await;
    }

    /// Creates the directory and configuration of a cluster without starting any node.
    pub fn prepare(settings: Settings) -> Cluster {
        reason::remember();
        let turn = if settings.alone { Turn::take_alone() } else { Turn::take() };
        let seed = chance::seed();
        let directory = tempfile::tempdir_in(built::scratch()).expect("a directory");
        let ports = Ports::free(turn.place);
        std::fs::write(directory.path().join("cluster.toml"), settings.text(ports)).expect("file is written");
        let ids = (1..=settings.nodes).chain(settings.spares.iter().copied());
        let nodes = ids.map(|id| Node::new(id, ports.http(id), directory.path(), settings.also_logs));
        let nodes: Vec<Node> = nodes.collect();
        let mut doors: Vec<(u64, SocketAddr)> = nodes.iter().map(|node| (node.id, node.http)).collect();
        let mut tunnels = Vec::new();
        if settings.tls {
            certify(&directory.path().join("cluster.toml"), &[]);
            for (_, address) in &mut doors {
                let tunnel = Tunnel::dig(*address, directory.path().join(DIRECTORY).join("ca.crt"));
                *address = tunnel.address;
                tunnels.push(tunnel);
            }
        }
        let door = Door::new(doors);
        door.set_members(1..=settings.nodes);
        Cluster {
            seed,
            api: Api { door },
            story: Story::begin(seed),
            nodes,
            ports,
            wires: None,
            _tunnels: tunnels,
            directory,
            settings,
            turn,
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
    pub fn configure_aside(&mut self, settings: &Settings) {
        self.ports = Ports::free(self.turn.place);
        std::fs::write(self.config(), settings.text(self.ports)).expect("file is written");
    }

    /// Writes a separate configuration in which `new` replaces `old`, and returns its path.
    pub fn config_with(&self, old: u64, new: u64) -> PathBuf {
        let members = self.api.door.members().into_iter();
        let nodes: Vec<u64> = members.map(|node| if node == old { new } else { node }).collect();
        let path = self.file(&format!("cluster-with-{new}.toml"));
        std::fs::write(&path, self.settings.text_of(self.ports, &nodes)).expect("file is written");
        path
    }

    /// Writes the configuration of a second cluster with its own data directory, and returns its path.
    pub fn config_of_another(&self, name: &'static str, nodes: &[u64], banked: bool) -> PathBuf {
        let settings = Settings { name, banked, ..self.settings.clone() };
        let text =
            settings.text_of(self.ports, nodes).replace("data = \"nodes\"", &format!("data = \"{name}\""));
        let path = self.file(&format!("{name}.toml"));
        std::fs::write(&path, text).expect("file is written");
        path
    }

    /// Returns a node's data directory.
    pub fn data(&self, node: u64) -> PathBuf {
        self.directory.path().join("nodes").join(format!("node-{node}"))
    }

    /// Returns the node with this id.
    pub fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("node is in the cluster")
    }

    /// Returns the ids of the running nodes.
    pub fn up(&self) -> Vec<u64> {
        self.nodes.iter().filter(|node| node.is_up()).map(|node| node.id).collect()
    }

    /// Waits until every running node is ready and knows a leader for every shard.
    pub async fn ready(&mut self) {
        let (api, up) = (self.api.clone(), self.up());
        until("the cluster is ready", READY_WITHIN, || all_ready(&api, &up)).await;
        self.story.tell(format!("ready: {up:?}"));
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
        eprintln!("\n--- timeline; reproduce with {}", self.story.text());
        for node in &mut self.nodes {
            let (id, condition) = (node.id, node.condition());
            eprintln!("--- node {id} {condition}; log tail:\n{}\n", node.last_words(LOG_LINES));
        }
        if std::env::var_os("FLASHSALE_KEEP").is_some() {
            self.directory.disable_cleanup(true);
            eprintln!("--- kept: {}", self.directory.path().display());
        }
        eprintln!("--- failure, FLASHSALE_SEED={}: {}", self.seed, reason::last());
    }
}
