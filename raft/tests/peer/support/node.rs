//! Test nodes: a server, peer connections and a Raft group that can restart on the same log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use openraft::{BasicNode, Config, Raft, SnapshotPolicy};
use raft::members::SharedMembership;
use raft::peer::{NetworkFactory, Options, Peers, Server, ServerHandle};
use raft::types::{NodeId, Types};
use tokio::net::{TcpListener, TcpSocket};

use super::handler::{SHARD, TestHandler};
use super::log_store::MemoryLog;
use super::state_machine::{MemorySnapshot, MemoryStateMachine};
use super::{options, wait_until};

/// Loopback address with an ephemeral port.
pub(crate) const ANY_PORT: &str = "127.0.0.1:0";

/// Binds `address`, retrying while a previous listener still holds it.
pub(crate) async fn listen(address: &str) -> TcpListener {
    let mut listener = None;
    let address: SocketAddr = address.parse().unwrap();
    wait_until("the address is free", async || {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        listener = socket.bind(address).and_then(|()| socket.listen(64)).ok();
        listener.is_some()
    })
    .await;
    listener.unwrap()
}

/// Starts a server without a Raft group and returns it with its handler.
pub(crate) async fn start_server(options: Options, address: &str) -> (ServerHandle, Arc<TestHandler>) {
    let handler = Arc::new(TestHandler::default());
    let server = Server::start(Box::new(listen(address).await), handler.clone(), options).unwrap();
    (server, handler)
}

/// Returns a client that knows only `node`.
pub(crate) fn peers_for(options: Options, node: NodeId, address: SocketAddr) -> Peers {
    Peers::new(options, [(node, address.to_string())])
}

/// State that survives a restart.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    pub(crate) log: MemoryLog,
    pub(crate) state_machine: MemoryStateMachine,
}

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) raft: Raft<Types, MemoryStateMachine>,
    pub(crate) peers: Peers,
    pub(crate) server: ServerHandle,
    pub(crate) handler: Arc<TestHandler>,
    pub(crate) disk: Disk,
}

impl Node {
    pub(crate) async fn start(
        id: NodeId,
        address: &str,
        disk: Disk,
        addresses: &BTreeMap<NodeId, String>,
    ) -> Self {
        let peers = Peers::new(options(id), addresses.clone());
        let (server, handler) = start_server(options(id), address).await;
        let network =
            NetworkFactory::<MemorySnapshot>::new(peers.clone(), SHARD, SharedMembership::default());
        let raft =
            Raft::new(id, config(), network, disk.log.clone(), disk.state_machine.clone()).await.unwrap();
        handler.set_raft(raft.clone());
        Self { id, raft, peers, server, handler, disk }
    }

    /// Stops the node, frees its address and returns its disk.
    pub(crate) async fn stop(self) -> Disk {
        self.server.shutdown().await;
        self.raft.shutdown().await.unwrap();
        self.peers.shutdown().await;
        self.disk
    }
}

fn config() -> Arc<Config> {
    let config = Config {
        cluster_name: "test".into(),
        heartbeat_interval: 50,
        election_timeout_min: 300,
        election_timeout_max: 600,
        enable_pre_vote: Some(true),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: 0,
        purge_batch_size: 1,
        max_payload_entries: 16,
        ..Config::default()
    };
    Arc::new(config.validate().unwrap())
}

/// A Raft cluster with node ids starting at 1.
pub(crate) struct Cluster {
    pub(crate) addresses: BTreeMap<NodeId, String>,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
}

impl Cluster {
    pub(crate) async fn start(size: u64) -> Self {
        let mut listeners = Vec::new();
        for id in 1..=size {
            listeners.push((id, TcpListener::bind(ANY_PORT).await.unwrap()));
        }
        let addresses: BTreeMap<NodeId, String> = listeners
            .iter()
            .map(|(id, listener)| (*id, listener.local_addr().unwrap().to_string()))
            .collect();
        drop(listeners);
        let mut cluster = Self { addresses, nodes: BTreeMap::new() };
        for id in 1..=size {
            cluster.restart(id, Disk::default()).await;
        }
        let members: BTreeMap<NodeId, BasicNode> =
            cluster.addresses.iter().map(|(&id, address)| (id, BasicNode::new(address))).collect();
        cluster.nodes[&1].raft.initialize(members).await.unwrap();
        cluster
    }

    pub(crate) async fn restart(&mut self, id: NodeId, disk: Disk) {
        let node = Node::start(id, &self.addresses[&id], disk, &self.addresses).await;
        self.nodes.insert(id, node);
    }

    pub(crate) async fn stop(&mut self, id: NodeId) -> Disk {
        self.nodes.remove(&id).unwrap().stop().await
    }

    /// Waits until a quorum agrees on a leader and returns its id.
    pub(crate) async fn leader(&self) -> NodeId {
        let mut leader = None;
        wait_until("a leader is elected", async || {
            leader = self.nodes.values().find(|node| node.raft.is_leader()).map(|node| node.id);
            let Some(leader) = leader else { return false };
            let mut agreeing = 0;
            for node in self.nodes.values() {
                agreeing += usize::from(node.raft.current_leader().await == Some(leader));
            }
            agreeing > self.addresses.len() / 2
        })
        .await;
        leader.unwrap()
    }

    pub(crate) async fn stop_all(self) {
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }
}

/// Time to wait before asserting that something did not happen.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_millis(300);
