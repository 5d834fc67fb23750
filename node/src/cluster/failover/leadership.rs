//! Publishes changes of leader and membership, balances leaders across nodes and transfers leadership.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use raft::fatal_exit;
use raft::peer::{Error, PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tracing::{debug, info};

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::ClusterView;
use crate::replica::replicas::Replicas;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::message::ShardMessage;
use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::state_machine::Raft;
use crate::replica::{Replica, members_publisher};

/// Interval between checks for whether a shard should move to its preferred leader.
const BALANCE_INTERVAL: Duration = Duration::from_millis(500);
/// Number of consecutive health checks that a shard's preferred leader must pass before it gets leadership.
/// This keeps leadership away from a flapping node.
const HEALTHY_CHECKS_MIN: u32 = 6;
/// Maximum lag of a transfer target, in entries. The target catches up before it is elected.
const TRANSFER_LAG_MAX: u64 = 64;
const CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// Timeout for transferring all shards at shutdown.
const SHUTDOWN_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// openraft sends a transfer request once, and abandons the transfer after an election timeout.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);

// Checks whether the node can accept a leadership transfer: it has disk space and is not shutting down.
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
        if metrics.changed().await.is_err() {
            let state = replica.raft.metrics().borrow_watched().running_state.clone();
            let shard = replica.shard;
            fatal_exit::exit_with_error(&format!(
                "the Raft group of shard {shard} stopped unexpectedly, exiting: {state:?}"
            ));
        }
    }
}

/// Transfers each shard to its preferred leader whenever that node is healthy.
pub(crate) async fn balance_leaders(replicas: Replicas, cluster_view: ClusterView, peers: PeerPool) {
    replicas.run_for_each(|replica| balance_shard_leader(replica, &cluster_view, &peers)).await;
}

async fn balance_shard_leader(replica: Arc<Replica>, cluster_view: &ClusterView, peers: &PeerPool) {
    let raft = &replica.raft;
    let mut ticks = tokio::time::interval(BALANCE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut healthy_check_count = 0;
    loop {
        ticks.tick().await;
        let may_transfer = raft.is_leader() && !replica.membership.get().is_joint();
        let preferred = if may_transfer { cluster_view.preferred_leader(replica.shard) } else { None };
        let healthy_target =
            preferred.filter(|&node| node != *raft.node_id() && is_healthy(raft, node, peers));
        healthy_check_count = if healthy_target.is_some() { healthy_check_count + 1 } else { 0 };
        if let Some(node) = healthy_target.filter(|_| healthy_check_count == HEALTHY_CHECKS_MIN) {
            healthy_check_count = 0;
            if !can_lead(peers, node).await {
                continue;
            }
            info!(shard = %replica.shard, to = node, "transferring leadership to the preferred leader");
            transfer_leadership(raft, node).await;
        }
    }
}

/// Asks `node` whether it can accept leadership. Returns `true` if the node runs an older release that does
/// not know this RPC.
pub(crate) async fn can_lead(peers: &PeerPool, node: NodeId) -> bool {
    match CanLeadCall::send(peers, node, ANY_SHARD, &(), Instant::now() + CALL_TIMEOUT).await {
        Ok(can_lead) => can_lead,
        Err(error) => matches!(error, Error::Refused { refusal: PeerRefusal::UnknownCallKind, .. }),
    }
}

fn is_healthy(raft: &Raft, node: NodeId, peers: &PeerPool) -> bool {
    is_caught_up(raft, node) && peers.connected_nodes().contains(&node)
}

/// Returns whether `node` is within `TRANSFER_LAG_MAX` entries of the leader.
fn is_caught_up(raft: &Raft, node: NodeId) -> bool {
    follower_lag(raft, node).is_some_and(|lag| lag <= TRANSFER_LAG_MAX)
}

/// Returns the replication lag of `node` in entries, if this node is the leader and knows it.
pub(crate) fn follower_lag(raft: &Raft, node: NodeId) -> Option<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let match_index = metrics.replication.as_ref()?.get(&node)?.as_ref()?.index;
    Some(metrics.last_log_index?.saturating_sub(match_index))
}

/// Starts transferring every shard that this node leads to the most up-to-date of `nodes`, without waiting.
/// Skips nodes that lag far behind, because the shard would be unavailable until they caught up.
pub(crate) async fn start_leadership_transfers(replicas: &Replicas, nodes: &BTreeSet<NodeId>) {
    for replica in replicas.open_replicas().into_iter().filter(|replica| replica.raft.is_leader()) {
        let voters = replica.membership.get().all_voters();
        let candidates = nodes.intersection(&voters).filter(|&&node| is_caught_up(&replica.raft, node));
        if let Some(node) = least_lagging_node(&replica.raft, candidates.copied()) {
            info!(shard = %replica.shard, to = node, "transferring leadership");
            transfer_leadership(&replica.raft, node).await;
        }
    }
}

pub(crate) fn least_lagging_node(raft: &Raft, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
    nodes.into_iter().filter_map(|node| Some((follower_lag(raft, node)?, node))).min().map(|(_, node)| node)
}

pub(crate) async fn transfer_leadership(raft: &Raft, to: NodeId) {
    if let Err(error) = raft.trigger().transfer_leader(to).await {
        debug!(%error, "leadership transfer skipped: the group is shutting down");
    }
}

/// Transfers every shard that this node leads to the most up-to-date connected voter, and waits until other
/// nodes lead them or the timeout expires.
pub(crate) async fn transfer_all_leaderships(replicas: &Replicas, peers: &PeerPool) {
    let mut replicas = replicas.open_replicas();
    // A sole voter has no successor to wait for.
    replicas.retain(|replica| replica.membership.get().all_voters().len() > 1);
    let transfers = replicas.iter().map(|replica| async move {
        if timeout(SHUTDOWN_TRANSFER_TIMEOUT, hand_over(replica, peers)).await.is_err() {
            info!(shard = %replica.shard, "leadership transfer timed out");
        }
    });
    join_all(transfers).await;
}

pub(crate) async fn announce_stop(peers: &PeerPool) {
    let deadline = Instant::now() + CALL_TIMEOUT;
    let announce = |node| StoppingCall::send(peers, node, ANY_SHARD, &(), deadline);
    join_all(peers.connected_nodes().into_iter().map(announce)).await;
}

async fn hand_over(replica: &Replica, peers: &PeerPool) {
    let raft = &replica.raft;
    let mut leader = replica.leader_id_sender.subscribe();
    loop {
        let members = replica.membership.get();
        // Consider only connected nodes: on an idle shard, even a dead node shows no lag.
        let voters = peers.connected_nodes().into_iter().filter(|&node| members.is_voter(node));
        if let Some(node) = least_lagging_node(raft, voters).filter(|_| raft.is_leader()) {
            transfer_leadership(raft, node).await;
        }
        let transferred = leader.wait_for(|leader| leader.is_some_and(|leader| leader != *raft.node_id()));
        if timeout(TRANSFER_RETRY_INTERVAL, transferred).await.is_ok() {
            return;
        }
    }
}
