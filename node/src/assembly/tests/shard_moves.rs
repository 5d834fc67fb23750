//! Tests moving a shard between nodes. The nodes run in one process, with loopback networking and real disks.
//! The tests call openraft directly to change the membership, so that they can make changes that one member
//! misses.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use openraft::storage::RaftLogReader;
use openraft::{BasicNode, ChangeMembers};
use raft::members::SharedMembership;
use raft::peer::NetworkFactory;
use raft::snapshot::SnapshotFile;
use raft::types::{NodeId, Vote};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

use super::SHARD;
use crate::assembly::Node;
use crate::base::config::test_config;
use crate::cluster::audit::log_loss_check;
use crate::cluster::failover::leadership;
use crate::cluster::membership::change_lock::NodeReplacementLock;
use crate::cluster::membership::layout::ClusterChange;
use crate::cluster::membership::replace::{NodeReplacement, WriteOutcome};
use crate::replica::Replica;
use crate::replica::departure::DepartureCause;
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::leader::payment_admission::AdmitAllPayments;

const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster with one shard, bootstrapped by node 1.
struct Cluster {
    nodes: BTreeMap<NodeId, Node>,
    peer_addresses: BTreeMap<NodeId, String>,
    replica_count: u16,
    dir: TempDir,
}

impl Cluster {
    async fn start(node_count: NodeId, replica_count: u16) -> Cluster {
        let mut listeners = BTreeMap::new();
        for node in 1..=node_count {
            listeners.insert(node, TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let members =
            listeners.iter().map(|(&node, listener)| (node, listener.local_addr().unwrap().to_string()));
        let (peer_addresses, dir) = (members.collect(), tempfile::tempdir().unwrap());
        let mut cluster = Cluster { nodes: BTreeMap::new(), peer_addresses, replica_count, dir };
        for (node, listener) in listeners {
            cluster.start_node(node, listener).await;
        }
        wait_until("the founders serve and the rules are active", async || {
            let is_ready = |slot: &ReplicaSlot| {
                slot.is_serving()
                    && slot.stats.active_state_machine_version() == engine::MAX_STATE_MACHINE_VERSION
            };
            (1..=replica_count).all(|node| is_ready(cluster.replica_slot(node.into())))
        })
        .await;
        cluster
    }

    async fn start_node(&mut self, id: NodeId, listener: TcpListener) {
        let config = test_config(
            id,
            self.peer_addresses.clone(),
            self.replica_count,
            &self.dir.path().join(id.to_string()),
        );
        let node = Node::start(config, listener, Arc::new(AdmitAllPayments)).await.unwrap();
        // Mark the node as shutting down. This stops its automatic leader balancing, so the test decides
        // which node leads.
        node.draining_token.cancel();
        self.nodes.insert(id, node);
    }

    async fn restart(&mut self, node: NodeId) {
        self.stop(node).await;
        self.start_node(node, TcpListener::bind(&self.peer_addresses[&node]).await.unwrap()).await;
    }

    async fn stop(&mut self, node: NodeId) {
        if let Some(node) = self.nodes.remove(&node) {
            node.stop().await;
        }
    }

    async fn stop_all(self) {
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }

    /// Returns the node's state for the shard, which exists whether or not the node has a replica.
    fn replica_slot(&self, node: NodeId) -> &ReplicaSlot {
        self.nodes[&node].replicas.slot(SHARD).unwrap()
    }

    async fn make_leader(&self, node: NodeId) {
        wait_until("the node leads", async || {
            for replica in
                self.nodes.keys().filter(|&&id| id != node).filter_map(|&id| self.replica_slot(id).replica())
            {
                if replica.raft.is_leader() {
                    leadership::transfer_leadership(&replica, node, DepartureCause::Balance).await;
                }
            }
            self.replica_slot(node).leader_info.borrow().is_some()
        })
        .await;
    }

    /// Makes `leader` the leader, then has it change the membership to exactly `voters`. Waits until the
    /// voters serve the shard and the other nodes have deleted their replicas.
    async fn set_voters(&self, leader: NodeId, voters: &[NodeId]) {
        self.make_leader(leader).await;
        let raft = self.replica_slot(leader).replica().unwrap().raft.clone();
        let learners =
            voters.iter().map(|&node| (node, BasicNode::new(&self.peer_addresses[&node]))).collect();
        let change = async {
            raft.change_membership(ChangeMembers::AddNodes(learners), false).await.unwrap();
            raft.change_membership(BTreeSet::from_iter(voters.iter().copied()), false).await.unwrap();
        };
        timeout(TEST_TIMEOUT, change).await.expect("the new voters catch up");
        for &node in self.nodes.keys() {
            if voters.contains(&node) {
                wait_until("the voter serves", async || self.replica_slot(node).is_serving()).await;
            } else {
                self.wait_for_deletion(node).await;
            }
        }
    }

    async fn wait_for_deletion(&self, node: NodeId) {
        let slot = self.replica_slot(node);
        wait_until("the replica is deleted", async || slot.is_deleted() && slot.log.last_log_id().is_none())
            .await;
        assert!(slot.replica().is_none() && !slot.is_serving());
    }

    /// Opens an empty replica on `node`, as a delayed `AppendEntries` request from a leader would.
    async fn reopen_replica(&self, node: NodeId) -> Arc<Replica> {
        wait_until("the replica opens", async || {
            self.replica_slot(node).open_signal.notify_one();
            self.replica_slot(node).replica().is_some()
        })
        .await;
        self.replica_slot(node).replica().unwrap()
    }
}

async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = timeout(TEST_TIMEOUT, async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    });
    wait.await.unwrap_or_else(|_| panic!("timed out waiting until {description}"));
}

/// Nodes 3 and 2 are removed while node 3 is down, so node 3 still sees {1, 2, 3} as the voters. Node 2 has
/// deleted its log. If node 2 granted its vote, node 3 would become leader with a stale log.
#[tokio::test(flavor = "local")]
async fn emptied_replica_does_not_elect_a_stale_member() {
    let mut cluster = Cluster::start(3, 3).await;
    cluster.make_leader(1).await;
    cluster.stop(3).await;
    cluster.set_voters(1, &[1, 2]).await;
    cluster.set_voters(1, &[1]).await;
    let (current_last_log_id, vote) =
        (cluster.replica_slot(1).log.last_log_id(), cluster.replica_slot(2).log.vote());
    cluster.stop(1).await;
    cluster.restart(2).await;
    cluster.restart(3).await;
    let stale_last_log_id = cluster.replica_slot(3).log.last_log_id();

    let peers = cluster.nodes[&3].peers.clone();
    wait_until("node 3 reaches node 2", async || peers.connected_nodes().contains(&2)).await;
    let mut factory = NetworkFactory::<SnapshotFile>::new(peers, SHARD.0, SharedMembership::default());
    let mut node_2_client = factory.new_client(2, &BasicNode::new(&cluster.peer_addresses[&2])).await;
    let mut pre_vote_client = factory.new_client(2, &BasicNode::new(&cluster.peer_addresses[&2])).await;
    let request = |last_log_id| VoteRequest::new(Vote::new(1_000, 3), last_log_id);
    let mut request_votes = async |last_log_id| {
        let pre_vote = node_2_client.pre_vote(request(last_log_id), RPCOption::new(TEST_TIMEOUT)).await;
        let vote = node_2_client.vote(request(last_log_id), RPCOption::new(TEST_TIMEOUT)).await;
        [pre_vote, vote].map(|response| response.is_ok_and(|response| response.vote_granted))
    };
    assert_eq!(request_votes(current_last_log_id).await, [false, false], "a closed replica does not vote");
    assert!(cluster.replica_slot(2).replica().is_none());
    let reopened = cluster.reopen_replica(2).await;
    assert_eq!(reopened.raft.with_raft_state(|state| *state.vote_ref()).await.ok(), vote);
    wait_until("the old leader's lease has ended", async || {
        let response =
            pre_vote_client.pre_vote(request(current_last_log_id), RPCOption::new(TEST_TIMEOUT)).await;
        response.is_ok_and(|response| response.vote_granted)
    })
    .await;
    assert_eq!(request_votes(stale_last_log_id).await, [false, false]);
    assert_eq!(request_votes(current_last_log_id).await, [true, true]);
    cluster.stop_all().await;
}

/// Node 1 is removed and deletes its replica, then receives the first log entries again. Those entries
/// contain an old membership in which node 1 is the only voter. Node 1 must neither elect itself nor serve.
#[tokio::test(flavor = "local")]
async fn emptied_replica_does_not_elect_itself_on_a_replayed_membership() {
    let cluster = Cluster::start(2, 1).await;
    cluster.set_voters(1, &[1, 2]).await;
    cluster.set_voters(2, &[2]).await;
    let (mut leader_log, serving_watch) =
        (cluster.replica_slot(2).log.clone(), cluster.replica_slot(1).watch_serving());
    let (vote, entries) = (leader_log.vote().unwrap(), leader_log.try_get_log_entries(0..2).await.unwrap());

    let reopened = cluster.reopen_replica(1).await;
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: None };
    // On a slow disk, the replica can close again before it responds, so an error is accepted too.
    assert!(reopened.raft.append_entries(append).await.ok().is_none_or(|response| response.is_ok()));
    // Waiting for the deletion is long enough to detect a wrong election. A replica that acted as the sole
    // voter would elect itself at its next tick, well before it learns of its removal and deletes itself.
    cluster.wait_for_deletion(1).await;
    assert_eq!(cluster.replica_slot(1).log.vote(), Some(vote), "the replica started no election");
    assert!(!serving_watch.has_changed().unwrap(), "the replica never served");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "local")]
async fn shard_moves_away_and_back_in_one_term() {
    let mut cluster = Cluster::start(2, 1).await;
    assert!(cluster.replica_slot(2).replica().is_none(), "node 2 is not a founder");
    cluster.set_voters(1, &[1, 2]).await;
    cluster.set_voters(1, &[1]).await;
    let acknowledged = cluster.nodes[&1].peers.match_index(2, SHARD.0).latest();
    let (leader, acked_index) = acknowledged.expect("the leader remembers the deleted replica's entries");
    // The reopened replica is not a member and can close at any time, so nothing here needs it to be running.
    let reopened = cluster.reopen_replica(2).await;
    let vote = Vote::new_committed(leader.term, leader.node_id);
    let is_lost =
        |index: u64| log_loss_check::find_loss(&reopened, (leader.into(), index), vote, None).is_some();
    let last_deleted_index = reopened.tombstone.unwrap().last_log_id.unwrap().index;
    assert!(!is_lost(acked_index) && !is_lost(last_deleted_index), "these entries were deleted on purpose");
    assert!(is_lost(last_deleted_index + 1), "the tombstone does not excuse later entries");
    cluster.set_voters(1, &[1, 2]).await;
    cluster.set_voters(2, &[2]).await;

    cluster.stop(1).await;
    cluster.restart(2).await;
    cluster.make_leader(2).await;
    cluster.restart(1).await;
    assert!(cluster.replica_slot(1).replica().is_none(), "a founder does not found the group again");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "local")]
async fn replica_that_is_added_again_while_it_stops_keeps_its_data() {
    let cluster = Cluster::start(2, 1).await;
    cluster.set_voters(1, &[1, 2]).await;
    let (leader, replica) =
        (cluster.replica_slot(1).replica().unwrap(), cluster.replica_slot(2).replica().unwrap());
    // The replica cannot finish stopping until this future is dropped.
    let mut stop_blocker = Box::pin(replica.while_open(pending::<()>()));
    assert_eq!(stop_blocker.as_mut().now_or_never(), None);
    leader.raft.change_membership(BTreeSet::from([1]), false).await.unwrap();
    wait_until("the replica is stopping", async || cluster.replica_slot(2).replica().is_none()).await;
    let learner = BTreeMap::from([(2, BasicNode::new(&cluster.peer_addresses[&2]))]);
    leader.raft.change_membership(ChangeMembers::AddNodes(learner), false).await.unwrap();
    drop(stop_blocker);

    cluster.set_voters(1, &[1, 2]).await;
    assert!(!cluster.replica_slot(2).has_tombstone());
    cluster.stop_all().await;
}

/// Node 4 must not become a voter while node 3 is down. Voters detect that a peer lost its data by
/// remembering the id of the peer's data directory, and node 3 would not learn node 4's id. If node 4 later
/// lost its data, node 3 could form a quorum with the empty node.
#[tokio::test(flavor = "local")]
async fn promotion_waits_for_a_voter_that_is_down() {
    let mut cluster = Cluster::start(4, 3).await;
    let (target_voters, new_voters) = (BTreeSet::from([2, 3, 4]), BTreeSet::from([4]));
    let check = async |cluster: &Cluster| {
        cluster.nodes[&2].membership.check_connections(&target_voters, &new_voters).await
    };
    wait_until("the voters have connected", async || check(&cluster).await.is_ok()).await;
    cluster.stop(3).await;
    let error_text = format!("{:?}", check(&cluster).await.expect_err("nodes 2 and 4 are not enough"));
    assert!(error_text.contains("node 3 is not responding"), "{error_text}");
    cluster.stop_all().await;
}

#[tokio::test(flavor = "local")]
async fn unavailable_shard_does_not_block_loading_the_remote_cache() {
    let mut cluster = Cluster::start(2, 1).await;
    cluster.stop(1).await;
    cluster.restart(2).await;
    assert!(
        !cluster.nodes[&2].remote_cache.is_remote_cache_loaded(),
        "the node first tries to load the shard"
    );
    wait_until("the node stops waiting for the shard", async || {
        cluster.nodes[&2].remote_cache.is_remote_cache_loaded()
    })
    .await;
    cluster.stop_all().await;
}

/// A node replacement first writes a claim to a compare-and-set value in shard 0. The claim blocks other
/// cluster changes, and expires if it is abandoned. If a replacement and a rebalance race, exactly one
/// starts.
#[tokio::test(flavor = "local")]
async fn node_replacement_and_rebalance_never_start_together() {
    let cluster = Cluster::start(4, 3).await;
    let (first, second) = (&cluster.nodes[&1], &cluster.nodes[&2]);
    let change = ClusterChange::Rebalance { replica_count: Some(1) };
    let set_claim = async |claim| {
        let result =
            first.membership.set_replacement_lock(Some(claim), None, Instant::now() + TEST_TIMEOUT).await;
        result == Ok(WriteOutcome::Stored)
    };
    wait_until("the register is claimed", async || set_claim(NodeReplacementLock::new(3, 4)).await).await;
    let refusal = second.membership.change_cluster(&change, false).await.unwrap_err().to_string();
    assert!(refusal.contains("node 4 is starting to replace node 3"), "{refusal}");
    assert!(set_claim(NodeReplacementLock { old: 3, new: 4, locked_at_ms: 0 }).await);
    wait_until("the abandoned claim is cleared", async || {
        let is_empty =
            cluster.replica_slot(1).inbox.inspect(|core| core.engine().cas_register().value.is_empty());
        is_empty.await == Some(true) && second.membership.change_cluster(&change, true).await.is_ok()
    })
    .await;

    let replacement = NodeReplacement { old: 3, new: 4, address: cluster.peer_addresses[&4].clone() };
    let (replacement_result, rebalance_result) = tokio::join!(
        first.membership.replace_node(&replacement),
        second.membership.change_cluster(&change, false)
    );
    let is_replacing = cluster
        .nodes
        .values()
        .any(|node| node.peer_registry.replacements().unfinished_replacement().is_some());
    assert_ne!(is_replacing, rebalance_result.is_ok(), "{replacement_result:?}, {rebalance_result:?}");
    cluster.stop_all().await;
}

/// A removed leader must delete its replica even if the new leader cannot reach it. This is hard because a
/// leader sends no heartbeats while it transfers leadership, so no heartbeat response tells it of the next
/// term.
#[tokio::test(flavor = "local")]
async fn removed_leader_that_misses_the_next_term_deletes_its_replica() {
    let cluster = Cluster::start(3, 3).await;
    cluster.make_leader(1).await;
    let raft = cluster.replica_slot(1).replica().unwrap().raft.clone();
    wait_until("the followers have caught up", async || {
        [2, 3].into_iter().all(|node| leadership::follower_lag(&raft, node) == Some(0))
    })
    .await;
    drop(raft);
    // Node 1 still reaches the others, but they dial a listener that never responds.
    let unresponsive_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for node in [2, 3] {
        let peers = &cluster.nodes[&node].peers;
        peers.set_address(1, &unresponsive_listener.local_addr().unwrap().to_string());
        wait_until("node 1 is unreachable", async || !peers.connected_nodes().contains(&1)).await;
    }
    cluster.set_voters(2, &[2, 3]).await;
    assert!(cluster.replica_slot(1).leader_info.borrow().is_none());
    wait_until("node 1 routes to its successor", async || {
        *cluster.replica_slot(1).leader.borrow() == Some(2)
    })
    .await;
    cluster.stop_all().await;
}
