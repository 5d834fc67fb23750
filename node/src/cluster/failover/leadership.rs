//! Publishes changes of leader and membership, and transfers leadership.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use raft::fatal_exit;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::time::{Instant, timeout};
use tracing::{debug, info};

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::health::Health;
use crate::replica::departure::DepartureCause;
use crate::replica::replicas::Replicas;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::message::ShardMessage;
use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::state_machine::Raft;
use crate::replica::{Replica, members_publisher};

const CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// Timeout for transferring all shards at shutdown.
const SHUTDOWN_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// openraft sends a transfer request once, and abandons the transfer after an election timeout.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);

// Checks whether the node can accept a leadership transfer: its disk and memory suffice, and it is not shutting down.
call!(pub(crate) CanLeadCall = 7: () => bool);

// Announces that the caller is shutting down.
call!(pub(crate) StoppingCall = 44: () => ());

/// Publishes each Raft group's leader and membership.
pub(crate) async fn watch_raft_groups(replicas: Replicas) {
    replicas.run_for_each(|replica| watch_raft_group(replica, &replicas)).await;
}

/// Publishes one Raft group's leader and membership whenever they change. Exits the process if the group
/// stops unexpectedly, because the replica would no longer vote or apply entries until a restart.
async fn watch_raft_group(replica: Arc<Replica>, replicas: &Replicas) {
    let mut metrics = replica.raft.server_metrics();
    loop {
        let (leader_term, own_term, leader, membership) = {
            let metrics = metrics.borrow_and_update();
            let is_leader = metrics.state == ServerState::Leader;
            let leader_term = metrics.vote.committed.then(|| LeaderTerm::from(metrics.vote.leader_id));
            let membership = Arc::clone(&metrics.membership_config);
            (leader_term, leader_term.filter(|_| is_leader), metrics.current_leader, membership)
        };
        let is_serving = members_publisher::publish_membership(replicas, &replica, &membership);
        replica.inbox.push_work(InternalWork::Message(ShardMessage::LeaderChanged(leader_term)));
        replica.inbox.push_work(InternalWork::Message(ShardMessage::LocalLeaderChanged(own_term)));
        // A replica that is still catching up may not know the leader. It must not then overwrite the leader
        // that this node has learned from its peers.
        if is_serving || (leader.is_some() && membership.log_id().is_some()) {
            replica.leader_id_sender.send_if_modified(|current| std::mem::replace(current, leader) != leader);
        }

        let is_running = tokio::select! {
            biased;
            changed = metrics.changed() => changed.is_ok(),
            () = replica.doubt_settled.notified() => true,
        };
        if !is_running {
            let state = replica.raft.metrics().borrow_watched().running_state.clone();
            let shard = replica.shard;
            fatal_exit::exit_with_error(&format!(
                "the Raft group of shard {shard} stopped unexpectedly, exiting: {state:?}"
            ));
        }
    }
}

/// Asks `node` whether it can accept leadership.
pub(crate) async fn can_lead(peers: &PeerPool, node: NodeId) -> bool {
    CanLeadCall::send(peers, node, ANY_SHARD, &(), Instant::now() + CALL_TIMEOUT).await == Ok(true)
}

/// Returns the replication lag of `node` in entries, if this node is the leader and knows it.
pub(crate) fn follower_lag(raft: &Raft, node: NodeId) -> Option<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let match_index = metrics.replication.as_ref()?.get(&node)?.as_ref()?.index;
    Some(metrics.last_log_index?.saturating_sub(match_index))
}

pub(crate) fn least_lagging_node(raft: &Raft, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
    nodes.into_iter().filter_map(|node| Some((follower_lag(raft, node)?, node))).min().map(|(_, node)| node)
}

pub(crate) async fn transfer_leadership(replica: &Replica, to: NodeId, cause: DepartureCause) {
    debug_assert_ne!(to, *replica.raft.node_id(), "a transfer to itself would only stop the leader's writes");

    replica.expected_departure.note(*replica.raft.node_id(), cause);
    if let Err(error) = replica.raft.trigger().transfer_leader(to).await {
        debug!(%error, "leadership transfer skipped: the group is shutting down");
    }
}

/// Transfers every shard that this node leads to the most up-to-date healthy voter, and waits until other
/// nodes lead them or the timeout expires.
pub(crate) async fn transfer_all_leaderships(replicas: &Replicas, peers: &PeerPool, health: &Health) {
    let mut replicas = replicas.open_replicas();
    // A sole voter has no successor to wait for.
    replicas.retain(|replica| replica.membership.get().all_voters().len() > 1);
    let transfers = replicas.iter().map(|replica| async move {
        if timeout(SHUTDOWN_TRANSFER_TIMEOUT, hand_over(replica, peers, health)).await.is_err() {
            info!(shard = %replica.shard, "leadership transfer timed out");
        }
    });
    join_all(transfers).await;
}

pub(crate) async fn announce_stop(peers: &PeerPool, health: &Health) {
    let deadline = Instant::now() + CALL_TIMEOUT;
    let announce = |node| StoppingCall::send(peers, node, ANY_SHARD, &(), deadline);
    join_all(peers.connected_nodes().into_iter().map(announce)).await;

    // Only this node knows why it has handed its shards over.
    health.exchange_history(CALL_TIMEOUT).await;
}

async fn hand_over(replica: &Replica, peers: &PeerPool, health: &Health) {
    let raft = &replica.raft;
    let mut leader = replica.leader_id_sender.subscribe();
    loop {
        let members = replica.membership.get();
        // Consider only connected nodes: on an idle shard, even a dead node shows no lag.
        let voters = peers.connected_nodes().into_iter().filter(|&node| members.is_voter(node));
        let reports = health.peer_reports();
        let is_sick = |node: &NodeId| reports.get(node).is_some_and(|peer| peer.describe_problem().is_some());
        let (sick, healthy): (Vec<_>, Vec<_>) = voters.partition(is_sick);
        let successor = least_lagging_node(raft, healthy).or_else(|| least_lagging_node(raft, sick));

        if let Some(node) = successor.filter(|_| raft.is_leader()) {
            transfer_leadership(replica, node, DepartureCause::Shutdown).await;
        }
        let transferred = leader.wait_for(|leader| leader.is_some_and(|leader| leader != *raft.node_id()));
        if timeout(TRANSFER_RETRY_INTERVAL, transferred).await.is_ok() {
            return;
        }
    }
}
