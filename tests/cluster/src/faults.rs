//! Process and network fault injection, and leader lookup.

use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

use crate::api::ShardState;
use crate::local::{Cluster, NODES};
use crate::node::Exit;
use crate::shelf::shard_of;
use crate::wait::until_some;
use crate::wires::Weather;

/// Time allowed for an election on a loaded machine.
const ELECTED_WITHIN: Duration = Duration::from_secs(10);

impl Cluster {
    /// Starts a stopped node.
    pub fn start_node(&mut self, node: u64) {
        self.story.tell(format!("start {node}"));
        let config = self.config();
        self.node(node).start(&config);
    }

    /// Sets the state of the connections that `from` opens to `to`. This affects both requests and their
    /// responses.
    pub fn weather(&self, from: u64, to: u64, weather: Weather) {
        self.story.tell(format!("{weather:?} from {from} to {to}"));
        self.wires.as_ref().expect("cluster was started with proxies").set(from, to, weather);
    }

    /// Sets the state of all links to and from `node`.
    pub fn weather_around(&self, node: u64, weather: Weather) {
        for other in self.others(node) {
            self.weather_between(node, other, weather);
        }
    }

    /// Sets the state of both links between two nodes.
    pub fn weather_between(&self, one: u64, other: u64, weather: Weather) {
        self.weather(one, other, weather);
        self.weather(other, one, weather);
    }

    /// Sets the state of every link.
    pub fn weather_everywhere(&self, weather: Weather) {
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            self.weather_between(one, other, weather);
        }
    }

    /// Returns the numbers of chunks delayed by simulated loss and of connections reset.
    pub fn harm(&self) -> (u64, u64) {
        self.wires.as_ref().expect("cluster was started with proxies").harm()
    }

    /// Starts a stopped node with its own configuration file.
    pub fn start_node_with(&mut self, node: u64, config: &std::path::Path) {
        self.story.tell(format!("start {node} with {}", config.display()));
        self.node(node).start(config);
    }

    /// Kills nodes with SIGKILL.
    pub fn kill(&mut self, nodes: &[u64]) {
        self.story.tell(format!("kill -9 {nodes:?}"));
        nodes.iter().for_each(|&node| self.node(node).kill());
    }

    /// Pauses a node with SIGSTOP, to simulate a hung machine.
    pub fn pause(&mut self, node: u64) {
        self.story.tell(format!("SIGSTOP {node}"));
        self.node(node).signal(Signal::STOP);
    }

    /// Resumes a paused node with SIGCONT.
    pub fn resume(&mut self, node: u64) {
        self.story.tell(format!("SIGCONT {node}"));
        self.node(node).signal(Signal::CONT);
    }

    /// Sends SIGTERM to a node and waits for it to exit.
    pub async fn stop(&mut self, node: u64) -> ExitStatus {
        self.story.tell(format!("SIGTERM {node}"));
        self.node(node).signal(Signal::TERM);
        let status = self.node(node).ended().await;
        self.story.tell(format!("{node} exited: {status}"));
        status
    }

    /// Starts a node that is expected to exit on its own, and waits for the exit.
    pub async fn start_in_vain(&mut self, node: u64) -> Exit {
        self.story.tell(format!("start {node}, expecting it to exit"));
        let config = self.config();
        self.node(node).run_to_its_end(&config).await
    }

    /// Waits until the shard of `product` has a running leader, and returns it.
    pub async fn leader_of(&self, product: &str) -> u64 {
        self.leader_within(shard_of(product), &self.up()).await
    }

    /// Waits until one of `nodes` leads `shard`, and returns it. Only `nodes` are queried, and the highest
    /// term wins.
    pub async fn leader_within(&self, shard: u16, nodes: &[u64]) -> u64 {
        until_some("the shard has a running leader", ELECTED_WITHIN, || async move {
            let mut said: Vec<ShardState> = Vec::new();
            for &node in nodes {
                said.extend(self.api.shard(node, shard).await);
            }
            let newest =
                said.into_iter().filter(|shard| shard.leader.is_some()).max_by_key(|shard| shard.term)?;
            newest.leader.filter(|leader| nodes.contains(leader))
        })
        .await
    }

    /// Returns the other two nodes of a three-node cluster.
    pub fn others(&self, node: u64) -> [u64; 2] {
        let others: Vec<u64> = NODES.into_iter().filter(|&other| other != node).collect();
        [others[0], others[1]]
    }
}
