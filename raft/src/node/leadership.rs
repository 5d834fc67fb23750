//! Notifies shard actors of leader changes, balances leaders across nodes and transfers leadership.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::config::preferred;
use super::replica::Replica;
use super::room;
use crate::peer::Peers;
use crate::process;
use crate::shard::inbox::Work;
use crate::shard::machine::Raft;
use crate::shard::message::Message;
use crate::shard::request::Leadership;
use crate::types::NodeId;

/// Interval between checks for whether a shard should move to its preferred leader.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Consecutive checks that the preferred leader must pass, so that a flapping node is not chosen.
const FIT_LOOKS: u32 = 6;
/// Maximum lag of a transfer target, in entries. The target catches up before it is elected.
const FIT_LAG: u64 = 64;
/// Timeout for transferring all shards at shutdown.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(2);

/// Forwards one group's leader changes to its actor until `stop` is cancelled.
pub(super) async fn watch(replica: Arc<[Replica]>, shard: usize, stop: CancellationToken) {
    let replica = &replica[shard];
    let mut metrics = replica.raft.server_metrics();
    loop {
        let (follows, leads, leader) = {
            let metrics = metrics.borrow_and_update();
            let leads = metrics.state == ServerState::Leader;
            let follows = metrics.vote.committed.then(|| Leadership::from(metrics.vote.leader_id));
            (follows, follows.filter(|_| leads), metrics.current_leader)
        };
        replica.inbox.push(Work::Tell(Message::Follows(follows)));
        replica.inbox.push(Work::Tell(Message::Leadership(leads)));
        replica.leader.send_if_modified(|known| std::mem::replace(known, leader) != leader);
        tokio::select! {
            () = stop.cancelled() => return,
            changed = metrics.changed() => if changed.is_err() {
                return ended_by_itself(replica, &stop);
            },
        }
    }
}

/// Exits the process if a Raft group stops while the node is running. The replica would no longer vote or
/// apply entries, and a restart recovers it.
fn ended_by_itself(replica: &Replica, stop: &CancellationToken) {
    if stop.is_cancelled() {
        return;
    }
    let state = replica.raft.metrics().borrow_watched().running_state.clone();
    let shard = replica.shard;
    process::fail(&format!("the Raft group of shard {shard} stopped unexpectedly, exiting: {state:?}"));
}

/// Transfers a shard to its preferred leader whenever that node is healthy, until `stop` is cancelled. The
/// choice depends on the logged membership, so nodes with different configurations agree on it.
pub(super) async fn spread(replica: Arc<[Replica]>, shard: usize, peers: Peers, stop: CancellationToken) {
    let replica = &replica[shard];
    let raft = &replica.raft;
    let mut looks = tokio::time::interval(LOOK_EVERY);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut fit_looks = 0;
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = stop.cancelled() => return,
        }
        let members = replica.roster.get();
        let preferred = if members.is_changing() { None } else { preferred(members.goal(), replica.shard.0) };
        let elsewhere = preferred.filter(|&node| node != *raft.node_id() && raft.is_leader());
        let fit = elsewhere.filter(|&node| is_fit(raft, node, &peers));
        fit_looks = if fit.is_some() { fit_looks + 1 } else { 0 };
        if let Some(node) = fit.filter(|_| fit_looks == FIT_LOOKS) {
            fit_looks = 0;
            if !room::is_fit(&peers, node).await {
                continue;
            }
            info!(shard = %replica.shard, to = node, "transferring leadership to the preferred leader");
            transfer(raft, node).await;
        }
    }
}

fn is_fit(raft: &Raft, node: NodeId, peers: &Peers) -> bool {
    is_near(raft, node) && peers.connected().contains(&node)
}

/// Returns whether `node` is within `TRANSFER_LAG_MAX` entries of the leader.
fn is_near(raft: &Raft, node: NodeId) -> bool {
    lag(raft, node).is_some_and(|lag| lag <= FIT_LAG)
}

/// This node's status in a shard's Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupStanding {
    /// Current term.
    pub term: u64,
    /// Whether this node is the leader and a quorum acknowledged it recently. A leader that has lost its
    /// quorum can stay in the leader state for a long time without being able to serve.
    pub leads: bool,
}

/// Returns this node's status in a group. Leadership requires a quorum ack within `acked_within`.
pub(super) fn standing(raft: &Raft, acked_within: Duration) -> GroupStanding {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let acked = metrics.last_quorum_acked.as_ref().is_some_and(|acked| acked.elapsed() <= acked_within);
    // openraft records an acknowledgement only when a follower responds, and a single node has none.
    let is_sole_voter = metrics.membership_config.membership().voter_ids().eq([metrics.id]);
    let leads = metrics.state == ServerState::Leader && (acked || is_sole_voter);
    GroupStanding { term: metrics.current_term, leads }
}

/// Returns the replication lag of `node` in entries, if this node is the leader and knows it.
pub(super) fn lag(raft: &Raft, node: NodeId) -> Option<u64> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.get(&node)?.as_ref()?.index;
    Some(metrics.last_log_index?.saturating_sub(matched))
}

/// Returns every follower's lag in entries. Empty if this node is not the leader.
pub(super) fn lags(raft: &Raft) -> Vec<(NodeId, u64)> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let entries = metrics.last_log_index.map_or(0, |last| last + 1);
    let followers = metrics.replication.iter().flatten().filter(|(node, _)| **node != metrics.id);
    let matched = followers.map(|(&node, matched)| (node, matched.map_or(0, |matched| matched.index + 1)));
    matched.map(|(node, matched)| (node, entries.saturating_sub(matched))).collect()
}

/// Starts transferring every shard that this node leads to the most up-to-date of `nodes`, without waiting.
/// Skips nodes that lag far behind, because the shard would be unavailable until they caught up.
pub(super) async fn offer(replicas: &[Replica], nodes: &BTreeSet<NodeId>) {
    for replica in replicas.iter().filter(|replica| replica.raft.is_leader()) {
        let members = replica.roster.get().all_voters();
        let near = nodes.intersection(&members).filter(|&&node| is_near(&replica.raft, node));
        if let Some(node) = fittest(&replica.raft, near.copied()) {
            info!(shard = %replica.shard, to = node, "transferring leadership");
            transfer(&replica.raft, node).await;
        }
    }
}

/// Returns the node in `nodes` with the smallest lag.
pub(super) fn fittest(raft: &Raft, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
    nodes.into_iter().filter_map(|node| Some((lag(raft, node)?, node))).min().map(|(_, node)| node)
}

pub(super) async fn transfer(raft: &Raft, to: NodeId) {
    if let Err(error) = raft.trigger().transfer_leader(to).await {
        debug!(%error, "leadership transfer skipped: the group is shutting down");
    }
}

/// Transfers every shard that this node leads to the most up-to-date connected voter, and waits until other
/// nodes lead them or the timeout expires.
pub(super) async fn hand_over(replicas: &[Replica], peers: &Peers) {
    let deadline = Instant::now() + HAND_OVER_WITHIN;
    for replica in replicas {
        let members = replica.roster.get();
        // On an idle shard a dead node shows no lag, so lag alone could select it.
        let fittest =
            fittest(&replica.raft, peers.connected().into_iter().filter(|&node| members.is_voter(node)));
        if let Some(node) = fittest.filter(|_| replica.raft.is_leader()) {
            transfer(&replica.raft, node).await;
        }
    }
    for replica in replicas {
        let mut leader = replica.leader.subscribe();
        let me = *replica.raft.node_id();
        let elsewhere = leader.wait_for(|leader| leader.is_some_and(|leader| leader != me));
        if tokio::time::timeout_at(deadline, elsewhere).await.is_err() {
            info!(shard = %replica.shard, "leadership transfer timed out");
        }
    }
}
