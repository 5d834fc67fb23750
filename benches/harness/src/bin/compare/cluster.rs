//! Runs a cluster of `flashsale serve` processes that can be stopped and restarted on the same data.
//!
//! The local cluster launcher, `flashsale up`, is not used. It would add its own startup and polling to the
//! measured times, and it supports no gateways, zones or nodes that join later.

use std::fmt::Write;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use procfs::process::Process;
use rustix::process::{Pid, Signal, kill_process};

/// The default number of nodes and of shards. Node `n`, counted from 0, is the preferred leader of shard `n`.
pub(crate) const DEFAULT_NODE_COUNT: u16 = 3;
/// Candidates for a cluster's first port. They avoid the ephemeral port range, because an outgoing connection
/// could take a port in that range while its node is stopped.
const FIRST_PORT_CANDIDATES: Range<u16> = 32_000..32_700;
const CONFIG_FILE: &str = "cluster.toml";
/// The configuration file of the spare node, which joins the cluster later. `CONFIG_FILE` omits the spare
/// node, so that the node takes no part in bootstrapping the cluster.
const SPARE_CONFIG_FILE: &str = "cluster-with-spare.toml";

/// The settings that all clusters share. The limits are those of `flashsale up`.
const BASE_CONFIG: &str = r#"
[storage]
data = "."

[auth]
buyers = "open"
tokens = { admin = ["file:admin.token"] }

[limits]
unlimited = ["127.0.0.0/8"]
per_buyer = "off"
suspicious = "off"
"#;

/// The shape of a cluster. Nodes are numbered from 0: the storage nodes, then the gateways, then a spare
/// storage node. A node's id is its number plus 1.
#[derive(Clone, Copy)]
pub(crate) struct Topology {
    pub(crate) storage_node_count: u16,
    pub(crate) gateway_count: u16,
    pub(crate) shard_count: u16,
    /// The number of availability zones. Nodes are assigned to them round-robin.
    pub(crate) zone_count: Option<u16>,
    pub(crate) threads_per_node: u16,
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
            zone_count: None,
            threads_per_node: 1,
            heartbeat_ms: 100,
        }
    }
}

impl Topology {
    /// Returns the numbers of the cluster's initial nodes. The range's `end` is the number of the spare node.
    pub(crate) fn initial_nodes(&self) -> Range<u16> {
        0..self.storage_node_count + self.gateway_count
    }

    pub(crate) fn zone(&self, node: u16) -> Option<u16> {
        self.zone_count.map(|zones| node % zones)
    }
}

/// A cluster's directory and node processes. Running nodes are killed on drop.
pub(crate) struct Cluster {
    pub(crate) binary: PathBuf,
    pub(crate) admin_token: String,
    pub(crate) topology: Topology,
    dir: PathBuf,
    /// The HTTP ports start here, and the peer ports follow them.
    first_port: u16,
    running_nodes: Vec<(u16, Child)>,
}

impl Cluster {
    /// Writes the configuration of a new cluster to `dir`, which must not exist. The chosen ports are not
    /// reserved until the nodes run.
    pub(crate) fn create(binary: &Path, dir: PathBuf, topology: Topology) -> Cluster {
        assert!(!dir.exists(), "{} holds a partly filled cluster; delete it", dir.display());
        let spare_node = topology.initial_nodes().end;
        let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        let first_port = FIRST_PORT_CANDIDATES
            .into_iter()
            .find(|&first| (first..first + 2 * (spare_node + 1)).all(is_free))
            .unwrap();
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("admin.token"), uuid::Uuid::new_v4().to_string()).unwrap();
        fs::write(dir.join("port"), first_port.to_string()).unwrap();
        let cluster = Cluster::open(binary, dir, topology);
        for (name, nodes) in [(CONFIG_FILE, 0..spare_node), (SPARE_CONFIG_FILE, 0..spare_node + 1)] {
            fs::write(cluster.dir.join(name), cluster.render_config(nodes)).unwrap();
        }
        cluster
    }

    pub(crate) fn open(binary: &Path, dir: PathBuf, topology: Topology) -> Cluster {
        let [admin_token, port] =
            ["admin.token", "port"].map(|name| fs::read_to_string(dir.join(name)).unwrap());
        let (binary, first_port) = (binary.to_owned(), port.parse().unwrap());
        Cluster { binary, admin_token, topology, dir, first_port, running_nodes: Vec::new() }
    }

    /// Returns the text of a configuration file that lists `nodes`. Release 0.1.0 does not know `zone` and
    /// `role`. They are written only where needed, so that this old release can run the default topology.
    fn render_config(&self, nodes: Range<u16>) -> String {
        let Topology { storage_node_count, shard_count, threads_per_node, heartbeat_ms, .. } = self.topology;
        let mut config = format!(
            "{BASE_CONFIG}threads = {threads_per_node}\n\n[cluster]\nname = \"benchmark\"\nshards = {shard_count}\n\
             heartbeat = \"{heartbeat_ms}ms\"\nelection_timeout_min = \"{}ms\"\nelection_timeout_max = \"{}ms\"\n",
            3 * heartbeat_ms,
            6 * heartbeat_ms
        );
        for node in nodes {
            let [http, peer] = [self.http_address(node), self.peer_address(node)]
                .map(|address| format!(r#"{{ listen = "{address}" }}"#));
            write!(config, "\n[[node]]\nid = {}\nhttp = {http}\npeer = {peer}\n", node + 1).unwrap();
            if let Some(zone) = self.topology.zone(node) {
                writeln!(config, "zone = \"zone-{zone}\"").unwrap();
            }
            if (storage_node_count..self.topology.initial_nodes().end).contains(&node) {
                config += "role = \"gateway\"\n";
            }
        }
        config
    }

    pub(crate) fn http_address(&self, node: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.first_port + node).into()
    }

    pub(crate) fn peer_address(&self, node: u16) -> SocketAddr {
        self.http_address(self.topology.initial_nodes().end + 1 + node)
    }

    /// Starts the initial nodes without waiting for them.
    pub(crate) fn start(&mut self) {
        self.topology.initial_nodes().for_each(|node| self.start_node(node, &[]));
    }

    /// Starts a node without waiting for it. The node connects to each peer in `proxies` through the proxy
    /// address given for that peer.
    pub(crate) fn start_node(&mut self, node: u16, proxies: &[(u16, SocketAddr)]) {
        let config_file =
            if self.topology.initial_nodes().contains(&node) { CONFIG_FILE } else { SPARE_CONFIG_FILE };
        let mut command = Command::new(&self.binary);
        command
            .args(["serve", "--node", &(node + 1).to_string(), "--config"])
            .arg(self.dir.join(config_file));
        for (peer, address) in proxies {
            command.env(format!("FLASHSALE__NODE__{}__PEER__ADVERTISE", peer + 1), address.to_string());
        }
        let child = command.stderr(fs::File::create(self.log_path(node)).unwrap()).spawn();
        self.running_nodes.push((
            node,
            child.unwrap_or_else(|error| panic!("cannot run {}: {error}", self.binary.display())),
        ));
    }

    /// Panics with a node's log if that node has exited.
    pub(crate) fn assert_running(&mut self) {
        let exit =
            self.running_nodes.iter_mut().find_map(|(node, child)| Some((*node, child.try_wait().unwrap()?)));
        if let Some((node, status)) = exit {
            panic!(
                "node {} exited with {status}:\n{}",
                node + 1,
                fs::read_to_string(self.log_path(node)).unwrap()
            );
        }
    }

    /// Returns the process ids of the running nodes, in the order in which they were started.
    pub(crate) fn pids(&self) -> Vec<i32> {
        self.running_nodes.iter().map(|(_, child)| child.id().cast_signed()).collect()
    }

    /// Returns the total CPU time of the running nodes, including that of threads that have exited.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        let stat = |pid| Process::new(pid).unwrap().stat().unwrap();
        let ticks: u64 = self.pids().into_iter().map(stat).map(|stat| stat.utime + stat.stime).sum();
        ticks as f64 / procfs::ticks_per_second() as f64
    }

    /// Kills one node, and waits until it has exited.
    pub(crate) fn kill(&mut self, node: u16) {
        for (_, mut child) in self.running_nodes.extract_if(.., |(running, _)| *running == node) {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Signals all nodes at once, and waits until they have exited.
    pub(crate) fn stop(&mut self, signal: Signal) {
        for (_, child) in &mut self.running_nodes {
            // Skip a process that has exited, because its id may belong to another process by now.
            if child.try_wait().unwrap().is_none() {
                kill_process(Pid::from_child(child), signal).unwrap();
            }
        }
        for (_, mut child) in self.running_nodes.drain(..) {
            let status = child.wait().unwrap();
            assert!(signal == Signal::KILL || status.success(), "a node stopped with {status}");
        }
    }

    fn log_path(&self, node: u16) -> PathBuf {
        self.dir.join(format!("node-{}.log", node + 1))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Print the end of each log, because the logs may be in a temporary directory that is deleted
            // next.
            for &(node, _) in &self.running_nodes {
                let log = fs::read_to_string(self.log_path(node)).unwrap_or_default();
                let last_lines = log.lines().skip(log.lines().count().saturating_sub(10));
                last_lines.for_each(|line| eprintln!("node {}: {line}", node + 1));
            }
        }
        self.stop(Signal::KILL);
    }
}
