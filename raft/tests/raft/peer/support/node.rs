//! Nodes for tests. Each has a server, peer connections and a Raft instance, and can restart on the same log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use openraft::{Config, Raft, SnapshotPolicy};
use raft::members::SharedMembership;
use raft::peer::{CallKind, Error, NetworkFactory, Options, PeerPool, PeerServer};
use raft::types::{NodeId, RaftTypes};
use tokio::net::{TcpListener, TcpSocket};

use super::log_store::MemoryLog;
use super::request_handler::{HOSTED_SHARD, TestHandler};
use super::state_machine::{MemorySnapshot, MemoryStateMachine};
use super::{CALL_TIMEOUT_MS, deadline_in_ms, peer_options, wait_until};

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
pub(crate) async fn start_server(options: Options, address: &str) -> (PeerServer, Arc<TestHandler>) {
    let handler = Arc::new(TestHandler::default());
    let server = PeerServer::start(Box::new(listen(address).await), handler.clone(), options).unwrap();
    (server, handler)
}

/// Returns a client that knows only `node`.
pub(crate) fn client_for_node(options: Options, node: NodeId, address: SocketAddr) -> PeerPool {
    PeerPool::new(options, [(node, address.to_string())])
}

/// Calls node 2 with an empty body.
pub(crate) async fn call_node_2(peers: &PeerPool, kind: CallKind) -> Result<Bytes, Error> {
    peers.call(2, 0, kind, Bytes::new(), deadline_in_ms(CALL_TIMEOUT_MS)).await
}

pub(crate) fn network_factory(peers: &PeerPool) -> NetworkFactory<MemorySnapshot> {
    NetworkFactory::new(peers.clone(), HOSTED_SHARD, SharedMembership::default())
}

/// State that survives a restart.
#[derive(Clone, Default)]
pub(crate) struct PersistentState {
    pub(crate) log: MemoryLog,
    pub(crate) state_machine: MemoryStateMachine,
}

pub(crate) struct TestNode {
    pub(crate) id: NodeId,
    pub(crate) raft: Raft<RaftTypes, MemoryStateMachine>,
    pub(crate) peers: PeerPool,
    pub(crate) server: PeerServer,
    pub(crate) handler: Arc<TestHandler>,
    pub(crate) storage: PersistentState,
}

impl TestNode {
    pub(crate) async fn start(
        id: NodeId,
        address: &str,
        storage: PersistentState,
        addresses: &BTreeMap<NodeId, String>,
    ) -> Self {
        let options = peer_options(id);
        let peers = PeerPool::new(options.clone(), addresses.clone());
        let (server, handler) = start_server(options, address).await;
        let network = network_factory(&peers);
        let raft = Raft::new(id, raft_config(), network, storage.log.clone(), storage.state_machine.clone())
            .await
            .unwrap();
        handler.set_raft(raft.clone());
        Self { id, raft, peers, server, handler, storage }
    }

    /// Stops the node and frees its address. Returns the state from which the node can be restarted.
    pub(crate) async fn stop(self) -> PersistentState {
        self.server.shutdown().await;
        self.raft.shutdown().await.unwrap();
        self.peers.shutdown().await;
        self.storage
    }
}

fn raft_config() -> Arc<Config> {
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
