//! Tests of a three-node openraft cluster that uses this crate's peer transport over loopback.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use openraft::async_runtime::WatchReceiver;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::VoteRequest;
use openraft::{BasicNode, Vote};
use raft::peer::{Direction, FrameKind, PeerPool};
use raft::types::{NodeId, Payload};
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::peer::support::node::{ANY_PORT, PersistentState, TestNode, network_factory};
use crate::peer::support::{peer_options, wait_until};

/// Time to wait before asserting that something did not happen.
const QUIET_PERIOD: Duration = Duration::from_millis(300);

fn payload(text: &str) -> Payload {
    Payload::from(Bytes::copy_from_slice(text.as_bytes()))
}

/// A Raft cluster of nodes 1, 2 and 3.
struct Cluster {
    addresses: BTreeMap<NodeId, String>,
    nodes: BTreeMap<NodeId, TestNode>,
}

impl Cluster {
    async fn start() -> Self {
        let mut listeners = Vec::new();
        for id in 1..=3 {
            listeners.push((id, TcpListener::bind(ANY_PORT).await.unwrap()));
        }
        let addresses: BTreeMap<NodeId, String> = listeners
            .iter()
            .map(|(id, listener)| (*id, listener.local_addr().unwrap().to_string()))
            .collect();
        drop(listeners);
        let mut cluster = Self { addresses, nodes: BTreeMap::new() };
        for id in 1..=3 {
            cluster.start_node(id, PersistentState::default()).await;
        }
        let members: BTreeMap<NodeId, BasicNode> =
            cluster.addresses.iter().map(|(&id, address)| (id, BasicNode::new(address))).collect();
        cluster.nodes[&1].raft.initialize(members).await.unwrap();
        // A node can follow a leader before it has the first entry. Without that entry it would never stand for election.
        for node in cluster.nodes.values() {
            wait_until("the node knows the voters", async || {
                node.raft.metrics().borrow_watched().last_applied.is_some()
            })
            .await;
        }
        cluster
    }

    async fn start_node(&mut self, id: NodeId, persistent_state: PersistentState) {
        let node = TestNode::start(id, &self.addresses[&id], persistent_state, &self.addresses).await;
        self.nodes.insert(id, node);
    }

    async fn stop_node(&mut self, id: NodeId) -> PersistentState {
        self.nodes.remove(&id).unwrap().stop().await
    }

    /// Waits until a quorum agrees on a leader and returns its id.
    async fn wait_for_leader(&self) -> NodeId {
        let mut leader = None;
        wait_until("a leader is elected", async || {
            leader = self.nodes.values().find(|node| node.raft.is_leader()).map(|node| node.id);
            let Some(leader) = leader else { return false };
            let mut agreeing_count = 0;
            for node in self.nodes.values() {
                agreeing_count += usize::from(node.raft.current_leader().await == Some(leader));
            }
            agreeing_count > self.addresses.len() / 2
        })
        .await;
        leader.unwrap()
    }

    async fn stop_all(self) {
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }

    /// Writes through the current leader, retrying until the write is acknowledged.
    async fn write(&self, payload: &Payload) {
        wait_until("a write is acknowledged", async || {
            let leader = self.wait_for_leader().await;
            let written = self.nodes[&leader].raft.client_write(payload.clone());
            tokio::time::timeout(Duration::from_secs(2), written).await.is_ok_and(|written| written.is_ok())
        })
        .await;
    }

    /// Waits until `node` has applied exactly `payloads`, ignoring consecutive duplicates.
    async fn wait_until_applied(&self, node: NodeId, payloads: &[Payload]) {
        let mut actual = Vec::new();
        let expected: Vec<Bytes> = payloads.iter().map(|payload| payload.bytes.clone()).collect();
        wait_until("the node has applied all payloads", async || {
            actual = self.nodes[&node].storage.state_machine.payloads();
            // A retried write can appear in the log twice.
            actual.dedup();
            actual == expected
        })
        .await;
    }
}

#[tokio::test]
async fn three_nodes_elect_a_leader_and_replicate_in_order() {
    let cluster = Cluster::start().await;
    let padded = |number: usize| payload(&format!("{number:>width$}", width = number * 50));
    let payloads: Vec<Payload> = (0..300).map(padded).collect();
    // A new leader refuses writes until a quorum has acknowledged it.
    cluster.write(&payloads[0]).await;
    let leader = cluster.wait_for_leader().await;
    let raft = &cluster.nodes[&leader].raft;
    let mut written =
        raft.client_write_many(payloads[1..].iter().cloned(), Default::default()).await.unwrap();
    while let Some(written) = written.next().await {
        written.unwrap().unwrap();
    }
    for node in 1..=3 {
        cluster.wait_until_applied(node, &payloads).await;
    }
    let append_count = cluster.nodes[&leader].peers.counters().frames(Direction::Out, FrameKind::Append);
    assert!(append_count > 0, "appends are pipelined, not sent as single requests");
    cluster.stop_all().await;
}

#[tokio::test]
async fn leadership_transfer_needs_no_election_timeout() {
    let cluster = Cluster::start().await;
    cluster.write(&payload("before")).await;
    for node in cluster.nodes.values() {
        node.raft.runtime_config().elect(false);
    }
    let old_leader = cluster.wait_for_leader().await;
    let new_leader = (1..=3).find(|&node| node != old_leader).unwrap();
    cluster.wait_until_applied(new_leader, &[payload("before")]).await;
    cluster.nodes[&old_leader].raft.trigger().transfer_leader(new_leader).await.unwrap();
    wait_until("the target is the leader", async || cluster.nodes[&new_leader].raft.is_leader()).await;
    let transfer_count =
        cluster.nodes[&new_leader].server.counters().frames(Direction::In, FrameKind::TransferLeader);
    assert!(transfer_count > 0);
    cluster.write(&payload("after")).await;
    cluster.wait_until_applied(old_leader, &[payload("before"), payload("after")]).await;
    cluster.stop_all().await;
}

#[tokio::test]
async fn stale_pre_vote_is_denied_without_election() {
    let mut cluster = Cluster::start().await;
    cluster.write(&payload("one")).await;
    let leader = cluster.wait_for_leader().await;
    let stale_node = (1..=3).find(|&node| node != leader).unwrap();
    cluster.wait_until_applied(stale_node, &[payload("one")]).await;
    let persistent_state = cluster.stop_node(stale_node).await;
    cluster.write(&payload("two")).await;
    let term = cluster.nodes[&leader].raft.metrics().borrow_watched().current_term;

    // Send the pre-vote that the stale node would send, with its outdated last log id.
    let last_log_id = persistent_state.log.entries().last().unwrap().log_id;
    let peers = PeerPool::new(peer_options(stale_node), cluster.addresses.clone());
    let mut factory = network_factory(&peers);
    let voter = (1..=3).find(|&node| node != leader && node != stale_node).unwrap();
    let mut network = factory.new_client(voter, &BasicNode::default()).await;
    let request = VoteRequest::new(Vote::new(term + 1, stale_node), Some(last_log_id));
    let response = network.pre_vote(request.clone(), RPCOption::new(Duration::from_secs(5))).await.unwrap();
    assert!(!response.vote_granted, "{response}");
    peers.shutdown().await;

    cluster.start_node(stale_node, persistent_state).await;
    cluster.wait_until_applied(stale_node, &[payload("one"), payload("two")]).await;
    sleep(QUIET_PERIOD).await;
    for node in cluster.nodes.values() {
        assert_eq!(node.raft.metrics().borrow_watched().current_term, term, "no election was started");
    }
    cluster.stop_all().await;
}

#[tokio::test]
async fn lagging_node_receives_chunked_snapshot() {
    let mut cluster = Cluster::start().await;
    let mut payloads = vec![payload("small")];
    cluster.write(&payloads[0]).await;
    let leader = cluster.wait_for_leader().await;
    let lagging_node = (1..=3).find(|&node| node != leader).unwrap();
    let persistent_state = cluster.stop_node(lagging_node).await;
    for letter in ['a', 'b', 'c', 'd'] {
        payloads.push(payload(&letter.to_string().repeat(700_000)));
        cluster.write(payloads.last().unwrap()).await;
    }
    let leader = cluster.wait_for_leader().await;
    let raft = &cluster.nodes[&leader].raft;
    let last_applied_index = raft.metrics().borrow_watched().last_applied.unwrap().index;
    raft.trigger().snapshot().await.unwrap();
    wait_until("the snapshot is built", async || {
        raft.metrics().borrow_watched().snapshot.is_some_and(|snapshot| snapshot.index >= last_applied_index)
    })
    .await;
    raft.trigger().purge_log(last_applied_index).await.unwrap();
    let log = &cluster.nodes[&leader].storage.log;
    wait_until("the log is purged", async || log.first_index().is_none_or(|first| first > 3)).await;

    cluster.start_node(lagging_node, persistent_state).await;
    cluster.wait_until_applied(lagging_node, &payloads).await;
    assert_eq!(cluster.nodes[&lagging_node].storage.state_machine.snapshots_installed(), 1);
    let counters = cluster.nodes[&lagging_node].server.counters();
    assert!(
        counters.frames(Direction::In, FrameKind::SnapshotChunk) >= 10,
        "2.8 MB requires at least ten chunks"
    );
    assert_eq!(cluster.nodes[&lagging_node].handler.snapshot_transfer_count(), 0);
    payloads.push(payload("afterwards"));
    cluster.write(payloads.last().unwrap()).await;
    cluster.wait_until_applied(lagging_node, &payloads).await;
    cluster.stop_all().await;
}

#[tokio::test]
async fn cluster_survives_repeated_leader_loss() {
    let mut cluster = Cluster::start().await;
    let mut payloads = Vec::new();
    for round in 0..4_u64 {
        let victim = cluster.wait_for_leader().await;
        let persistent_state = cluster.stop_node(victim).await;
        payloads.push(payload(&format!("without {round}")));
        cluster.write(payloads.last().unwrap()).await;
        cluster.start_node(victim, persistent_state).await;
        payloads.push(payload(&format!("with {round}")));
        cluster.write(payloads.last().unwrap()).await;
        cluster.wait_until_applied(victim, &payloads).await;
    }
    for node in 1..=3 {
        cluster.wait_until_applied(node, &payloads).await;
    }
    cluster.stop_all().await;
}
