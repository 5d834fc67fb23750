//! Tells since when each node is unreachable or degraded, and which leaders have changed.
//!
//! No node knows all of it: only a leader knows why it handed over, and a restarted node has forgotten everything. The
//! nodes therefore exchange what they know for each status, and before one stops. Nothing decides by it.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::UnixMillis;
use futures_util::future::join_all;
use raft::types::NodeId;
use tokio::time::Instant;

use super::Health;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::STATUS_WAIT_MAX;
use crate::cluster::view::leader_changes::LeaderChange;
use crate::replica::shard::clock::ClockReading;

// Sends the changes of leader that the caller knows, and fetches what the node knows.
call!(pub(crate) HistoryCall = 55: Vec<LeaderChange> => NodeHistory);

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeHistory {
    pub(crate) degraded_since: Option<UnixMillis>,
    /// When the node last heard from each peer to which it is no longer connected.
    pub(crate) last_heard: BTreeMap<NodeId, UnixMillis>,
    pub(crate) leader_changes: Vec<LeaderChange>,
}

/// What the reachable nodes know. It lacks what none of them has seen.
#[derive(Debug)]
pub struct ClusterHistory {
    pub degraded_since: BTreeMap<NodeId, UnixMillis>,
    pub last_heard: BTreeMap<NodeId, UnixMillis>,
    /// Newest first.
    pub leader_changes: Vec<LeaderChange>,
}

#[derive(Default)]
pub(super) struct Observations {
    degraded_since: Option<UnixMillis>,
    read_counts: BTreeMap<NodeId, u64>,
    last_heard: BTreeMap<NodeId, UnixMillis>,
}

impl Health {
    /// The times are as exact as the interval between the calls.
    pub(super) fn observe_nodes(&self) {
        let now = UnixMillis(ClockReading::now().wall_ms);
        let is_degraded = self.disk().problem.is_some() || self.is_short_of_memory();
        let nodes = self.cluster_view.nodes();
        let read_count_of = |&node: &NodeId| Some((node, self.cluster_view.peers.read_count(node)?));
        let read_counts = BTreeMap::from_iter(nodes.iter().filter_map(read_count_of));

        let mut state = self.state();
        let seen = &mut state.observations;
        seen.degraded_since = is_degraded.then(|| seen.degraded_since.unwrap_or(now));
        for (node, count) in &read_counts {
            if seen.read_counts.get(node) != Some(count) {
                seen.last_heard.insert(*node, now);
            }
        }
        seen.last_heard.retain(|node, _| nodes.contains(node));
        seen.read_counts = read_counts;
    }

    /// Handles [`HistoryCall`].
    pub(crate) fn answer_history(&self, reported: &[LeaderChange]) -> NodeHistory {
        self.cluster_view.merge_leader_changes(reported);
        let leader_changes = self.cluster_view.leader_changes();
        let connected = self.cluster_view.peers.connected_nodes();

        let state = self.state();
        let mut last_heard = state.observations.last_heard.clone();
        last_heard.retain(|node, _| !connected.contains(node));
        NodeHistory { degraded_since: state.observations.degraded_since, last_heard, leader_changes }
    }

    pub async fn fetch_history(&self) -> ClusterHistory {
        let peer_histories = self.exchange_history(STATUS_WAIT_MAX).await;

        let mut last_heard = self.state().observations.last_heard.clone();
        let own_since = self.state().observations.degraded_since;
        let mut degraded_since =
            BTreeMap::from_iter(own_since.map(|time| (self.cluster_view.config.node, time)));
        for (peer, history) in peer_histories {
            self.cluster_view.merge_leader_changes(&history.leader_changes);
            degraded_since.extend(history.degraded_since.map(|time| (peer, time)));
            for (node, time) in history.last_heard {
                let latest = last_heard.entry(node).or_default();
                *latest = time.max(*latest);
            }
        }

        ClusterHistory { degraded_since, last_heard, leader_changes: self.cluster_view.leader_changes() }
    }

    /// Leaves out the peers that do not respond within `timeout`.
    pub(crate) async fn exchange_history(&self, timeout: Duration) -> Vec<(NodeId, NodeHistory)> {
        let peers = &self.cluster_view.peers;
        let members = self.cluster_view.nodes();
        let changes = &self.cluster_view.leader_changes();
        let deadline = Instant::now() + timeout;

        let exchange = |node| async move {
            Some((node, HistoryCall::send(peers, node, ANY_SHARD, changes, deadline).await.ok()?))
        };
        let nodes = peers.connected_nodes().into_iter().filter(|node| members.contains(node));
        join_all(nodes.map(exchange)).await.into_iter().flatten().collect()
    }
}
