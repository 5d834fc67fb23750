//! Replaces a node of a running cluster with a new node, in the Raft group of every shard that the old node
//! holds.
//!
//! The node that receives the request asks each shard's leader to take the next step of the membership
//! change, and reports what remains. Before the first step, the reachable members persist the replacement
//! history, which records which node replaces which. Steps depend only on that history and the shard
//! memberships, so the request can be repeated on any member until the replacement is done.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::ShardId;
use futures_util::StreamExt;
use futures_util::future::join_all;
use raft::members::Members;
use raft::peer::{PeerPool, PeerRefusal, PeerRegistry, RecordReplacementError};
use raft::replacement_history::{ReplacementHistory, ReplacementUpdate};
use raft::types::NodeId;
use tokio::time::Instant;
use tracing::info;

use crate::base::call_error::CallError;
use crate::base::config::Role;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::membership::change_lock::NodeReplacementLock;
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::layout::{ClusterChange, ClusterLayout};
use crate::cluster::membership::preflight::ReplacementPreflight;
use crate::cluster::membership::replica_change::{MembershipChangeRequest, NewNodeState, ReplicaChangeStage};
use crate::cluster::membership::status::{NodeStatusCall, PeerShardStatus, STATUS_TIMEOUT, StatusRequest};
use crate::cluster::membership::{preflight, replica_change};

/// Timeout of one call to [`MembershipCoordinator::replace_node`]. Shorter than the client's timeout.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(4);
/// Number of shards processed concurrently.
const CONCURRENT_SHARDS_MAX: usize = 16;

// Asks a shard's leader to take the next step in replacing one node with another.
call!(pub(crate) ReplacementStepCall = 17: MembershipChangeRequest => ReplicaChangeStage);

// Sends the history of node replacements. The response describes a conflict with the node's own.
call!(pub(crate) ReplacementHistoryCall = 18: ReplacementUpdate => Option<String>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeReplacement {
    pub old: NodeId,
    /// The node to add. Its id must never have been used in this cluster.
    pub new: NodeId,
    /// Peer address of the new node, as `host:port`.
    pub address: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceProgress {
    pub is_done: bool,
    /// How far the replacement has progressed in each shard of the old node.
    pub shard_stages: Vec<(ShardId, ReplicaChangeStage)>,
    /// Why the replacement is waiting, if it waits before the first shard starts or after the last one
    /// finishes.
    pub wait_reason: Option<String>,
    /// The warnings of the cluster change that this replacement continues, if any.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// The replacement was refused, temporarily or permanently.
    #[error("{0}")]
    Refused(String),
    /// This node is being added or removed, so its view of the cluster is incomplete.
    #[error("this node is being added or removed; send the request to another member")]
    WrongNode,
}

/// The result of a write that a replacement needs before it can go on, unless the write is refused.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    Stored,
    /// The write is not known to have succeeded, for the given reason. Repeating the request is safe.
    Retry(String),
}

impl From<ChangeRefusal> for ReplaceError {
    fn from(refusal: ChangeRefusal) -> ReplaceError {
        ReplaceError::Refused(refusal.to_string())
    }
}

impl MembershipCoordinator {
    /// Advances `replacement` as far as is currently possible. Call repeatedly until it is done. Cancel safe.
    ///
    /// # Errors
    /// Fails if the replacement cannot proceed. Completed steps are not rolled back.
    pub async fn replace_node(&self, replacement: &NodeReplacement) -> Result<ReplaceProgress, ReplaceError> {
        let deadline = Instant::now() + REPLACE_TIMEOUT;
        let NodeReplacement { old, new: new_node_id, .. } = *replacement;
        if self.cluster_view.nodes().len() == 1 {
            return Err(ReplaceError::Refused(
                "a single node cannot be replaced while it runs; stop it and move its data directory, or use \
                 `flashsale backup` and `flashsale restore`".to_owned(),
            ));
        }
        if old == new_node_id {
            return Err(ReplaceError::Refused(format!(
                "node {new_node_id} cannot replace itself: the new node needs an unused id; to keep the id, use \
                 `flashsale cluster rejoin {old}`"
            )));
        }

        let (mut preflight, layout) =
            tokio::join!(self.run_replacement_preflight(old, new_node_id), self.layout_for_replacement());
        if let Some(layout) = &layout {
            // The nodes copy the layout's retired ids to their histories only after a delay.
            preflight.replacements =
                ReplacementHistory::from_retired(layout.removed_nodes.clone()).merge(&preflight.replacements);
            let request =
                ClusterChange::Substitute { old, new: new_node_id, address: replacement.address.clone() };
            let is_planned = layout.active_change.is_some()
                || layout.healing.evacuated_nodes.contains(&old)
                || layout.has_completed(&request);
            if is_planned && !preflight.replacements.is_same_lineage(old, new_node_id) {
                return self.continue_change(old, &request).await;
            }
        }

        let outgoing_nodes = preflight.outgoing_nodes(old, new_node_id)?;
        let is_complete = preflight.is_complete(&outgoing_nodes, new_node_id);
        let own_id = self.config.node;
        if outgoing_nodes.contains(&own_id) || (own_id == new_node_id && !is_complete) {
            return Err(ReplaceError::WrongNode);
        }

        let mut new_node_states = Vec::new();
        let mut shard_wait_reasons = Vec::new();
        let involved = (0..).map(ShardId).zip(&preflight.shard_memberships);
        let involved =
            involved.filter(|(_, members)| preflight::is_involved(members, &outgoing_nodes, new_node_id));
        let involved_shards = Vec::from_iter(involved.map(|(shard, _)| shard));

        if !is_complete {
            preflight.check_layout(layout.as_ref(), old, new_node_id)?;
            new_node_states = self.check_new_node(replacement, &preflight).await?;
            if let Some(reason) = preflight.wait_reason_if_all_blocked(&outgoing_nodes, new_node_id) {
                return Err(ReplaceError::Refused(reason));
            }

            let start =
                self.start_exclusively(replacement, &preflight, &outgoing_nodes, layout.as_ref(), deadline);
            if let WriteOutcome::Retry(reason) = start.await? {
                return Ok(waiting_progress(&involved_shards, &reason));
            }

            if !self.config.peer_addresses.contains_key(&new_node_id) {
                self.peers.set_address(new_node_id, &replacement.address);
                // Connecting fails only during shutdown, so the error is ignored.
                drop(self.peers.connect_all());
            }
            shard_wait_reasons = preflight.wait_reasons(&outgoing_nodes, new_node_id);
        }

        let connected_to_new = preflight.nodes_connected_to(new_node_id);
        let step = |shard: ShardId| {
            let index = usize::from(shard.0);
            let new_node_address = replacement.address.clone();
            let new_node_state = new_node_states.get(index).copied();
            let request = MembershipChangeRequest {
                outgoing_nodes: outgoing_nodes.clone(),
                new_node_id,
                new_node_address,
                connected_to_new: connected_to_new.clone(),
                new_node_state,
            };
            let blocker = shard_wait_reasons.get(index).cloned().flatten();
            async move {
                match blocker {
                    Some(blocker) => ReplicaChangeStage::Waiting(blocker),
                    None => self.step_on_leader(shard, request, deadline).await,
                }
            }
        };

        let steps: Vec<_> = involved_shards.iter().copied().map(step).collect();
        let stages: Vec<ReplicaChangeStage> =
            futures_util::stream::iter(steps).buffered(CONCURRENT_SHARDS_MAX).collect().await;
        let shard_stages: Vec<(ShardId, ReplicaChangeStage)> =
            involved_shards.into_iter().zip(stages).collect();

        let refusal = shard_stages.iter().find_map(|(shard, stage)| match stage {
            ReplicaChangeStage::Refused(reason) => Some(format!("{reason} (shard {shard})")),
            _ => None,
        });
        if let Some(reason) = refusal {
            return Err(ReplaceError::Refused(reason));
        }

        let all_done = shard_stages.iter().all(|(_, stage)| *stage == ReplicaChangeStage::Done);
        let mut wait_reason = None;
        if all_done {
            // Update the cluster layout before retiring the old node. Once that node is retired, other
            // cluster changes may start, and they must see the new layout.
            wait_reason = match self.record_replacement(replacement, &outgoing_nodes).await {
                Ok(()) => self.retire_nodes(&preflight, outgoing_nodes, new_node_id, deadline).await,
                Err(error) => Some(error.to_string()),
            };
        }

        Ok(ReplaceProgress {
            is_done: all_done && wait_reason.is_none(),
            shard_stages,
            wait_reason,
            warnings: Vec::new(),
        })
    }

    /// Replaces node `old` within the cluster change in progress, which then moves the replicas.
    async fn continue_change(
        &self,
        old: NodeId,
        request: &ClusterChange,
    ) -> Result<ReplaceProgress, ReplaceError> {
        if old == self.config.node {
            return Err(ReplaceError::WrongNode);
        }
        match self.change_cluster(request, false).await {
            Ok(progress) => Ok(ReplaceProgress {
                is_done: progress.is_done,
                shard_stages: progress.moves.into_iter().map(|moved| (moved.shard, moved.stage)).collect(),
                wait_reason: progress.wait_reason,
                warnings: progress.warnings,
            }),
            Err(ChangeError::Refused(reason)) => Err(ReplaceError::Refused(reason)),
            Err(ChangeError::Unavailable(reason)) => Ok(waiting_progress(&[], &reason)),
        }
    }

    /// Checks that the new node is reachable and has no other cluster's data. Returns what the new node
    /// already has of each shard.
    async fn check_new_node(
        &self,
        replacement: &NodeReplacement,
        preflight: &ReplacementPreflight,
    ) -> Result<Vec<NewNodeState>, ReplaceError> {
        let NodeReplacement { old, new, address } = replacement;
        let is_started = preflight.replacements.is_same_lineage(*old, *new);
        let refuse = |reason: String| {
            let hint = format!(
                "; if it is permanently lost, replace it with another node: `--old {new}`; without a spare, \
                 run `flashsale cluster abort`"
            );
            let hint = if is_started { hint.as_str() } else { "" };
            ReplaceError::Refused(format!("node {new} cannot join: {reason}{hint}"))
        };

        let request = StatusRequest { include_hash_secrets: true };
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let status = self.call_joining_node::<NodeStatusCall>(*new, address, &request, deadline).await;
        let status = status.map_err(|error| refuse(error.to_string()))?;
        // If this node's configuration has another address for the new node, connections use that address, so
        // check it too.
        if self.config.peer_addresses.get(new).is_some_and(|configured| configured != address) {
            let fetched = NodeStatusCall::send(&self.peers, *new, ANY_SHARD, &request, deadline).await;
            fetched.map_err(|error| refuse(error.to_string()))?;
        }

        if status.shards.len() != preflight.shard_memberships.len() {
            let theirs = status.shards.len();
            let ours = preflight.shard_memberships.len();
            return Err(refuse(format!(
                "it has {theirs} shards, but this cluster has {ours}: correct `cluster.shards` and start it with an \
                 empty directory"
            )));
        }

        let new_node_state = |shard: PeerShardStatus| NewNodeState {
            is_voter: shard.members.is_some_and(|members| members.is_voter(*new)),
            secret: shard.hash_secret,
        };
        let new_node_states: Vec<NewNodeState> = status.shards.into_iter().map(new_node_state).collect();

        if !is_started {
            let report = self.fetch_joining_node_report(*new, address).await;
            if report.is_ok_and(|report| report.node.role == Role::Gateway) {
                return Err(refuse(
                    "it is a gateway and holds no shards; give it the role \"storage\"".to_owned(),
                ));
            }
            self.check_new_node_states(*new, &new_node_states, preflight).await?;
        }
        Ok(new_node_states)
    }

    /// Rejects a new node that has another cluster's data, before the replacement is recorded. The check
    /// compares each shard's secret on the new node with the local replica's secret. An uninitialized local
    /// replica has no secret yet, so each shard's leader repeats the check.
    async fn check_new_node_states(
        &self,
        new: NodeId,
        new_node_states: &[NewNodeState],
        preflight: &ReplacementPreflight,
    ) -> Result<(), ReplaceError> {
        for ((slot, new_node_state), members) in
            self.replicas.slots().iter().zip(new_node_states).zip(&preflight.shard_memberships)
        {
            let secret = slot.inbox.inspect(|core| core.engine().hash_key().copied()).await.flatten();
            let rejection = replica_change::check_new_node_state(new, Some(*new_node_state), secret);
            if let Some(ReplicaChangeStage::Refused(reason)) = rejection.filter(|_| !members.contains(new)) {
                return Err(ReplaceError::Refused(reason));
            }
        }
        Ok(())
    }

    /// Like [`Self::record_start`], but prevents another cluster change (add, remove or rebalance) from
    /// starting at the same time; see [`super::change_lock`].
    async fn start_exclusively(
        &self,
        replacement: &NodeReplacement,
        preflight: &ReplacementPreflight,
        outgoing_nodes: &BTreeSet<NodeId>,
        layout: Option<&ClusterLayout>,
        deadline: Instant,
    ) -> Result<WriteOutcome, ReplaceError> {
        let NodeReplacement { old, new, .. } = *replacement;
        let has_joined = preflight
            .shard_memberships
            .iter()
            .any(|members| members.log_index.is_some() && members.contains(new));
        if has_joined || !self.can_record_change() {
            return self.record_start(replacement, preflight, outgoing_nodes, deadline).await;
        }

        let lock = NodeReplacementLock::new(old, new);
        if let WriteOutcome::Retry(reason) = self.set_replacement_lock(Some(lock), layout, deadline).await? {
            return Ok(WriteOutcome::Retry(reason));
        }

        // Release the lock even if recording fails, or it would refuse other changes until it expires.
        let recorded = self.record_start(replacement, preflight, outgoing_nodes, deadline).await;
        let released = self.set_replacement_lock(None, layout, deadline).await;
        match (recorded?, released?) {
            (WriteOutcome::Stored, released) => Ok(released),
            (retry, _) => Ok(retry),
        }
    }

    /// Persists the replacement on the new node, then on each responding member in id order.
    ///
    /// The fixed order decides between two conflicting replacements that run concurrently. If both add the
    /// same node, the first to reach that node wins. Otherwise, the winner is the first to reach the
    /// lowest-numbered member that both contact.
    async fn record_start(
        &self,
        replacement: &NodeReplacement,
        preflight: &ReplacementPreflight,
        outgoing_nodes: &BTreeSet<NodeId>,
        deadline: Instant,
    ) -> Result<WriteOutcome, ReplaceError> {
        let NodeReplacement { old, new, .. } = *replacement;
        let mut history = preflight.replacements.clone();
        if !history.is_same_lineage(old, new) {
            history = history.merge(&ReplacementHistory::from_pair(old, new));
            info!(old, new, outgoing = ?outgoing_nodes, "starting node replacement");
        }
        let outdated = preflight.outdated_nodes(&history, outgoing_nodes);
        let outdated = outdated.first().map(|_| new).into_iter().chain(outdated.iter().copied());
        let update = ReplacementUpdate { history, started_pair: Some((old, new)) };
        for node in outdated {
            let address = (node == new).then_some(replacement.address.as_str());
            match self.send_history_update(node, address, &update, deadline).await {
                Ok(None) => {}
                Ok(Some(conflict)) => return Err(ReplaceError::Refused(conflict)),
                Err(reason) => {
                    return Ok(WriteOutcome::Retry(format!(
                        "node {node} has not yet recorded that node {new} replaces node {old}: {reason}"
                    )));
                }
            }
        }
        Ok(WriteOutcome::Stored)
    }

    /// Sends a replacement update to `node`. Returns `Ok(Some(reason))` if it conflicts with that node's
    /// history, and `Err` if it was not persisted for another reason. `address` is needed only for the new
    /// node, and only until it has been accepted as a peer.
    async fn send_history_update(
        &self,
        node: NodeId,
        address: Option<&str>,
        update: &ReplacementUpdate,
        deadline: Instant,
    ) -> Result<Option<String>, CallError> {
        if node == self.config.node {
            let result = record_replacements(node, &self.peer_registry, &self.peers, update.clone()).await;
            return result.map_err(CallError::Local);
        }
        let response = match address {
            Some(address) => {
                self.call_joining_node::<ReplacementHistoryCall>(node, address, update, deadline).await
            }
            None => ReplacementHistoryCall::send(&self.peers, node, ANY_SHARD, update, deadline).await,
        };
        response.map_err(CallError::Peer)
    }

    async fn step_on_leader(
        &self,
        shard: ShardId,
        request: MembershipChangeRequest,
        deadline: Instant,
    ) -> ReplicaChangeStage {
        let timed_out = || ReplicaChangeStage::Waiting("the leader did not respond in time".into());
        match (self.leader(shard), self.replicas.get(shard)) {
            (None, _) => ReplicaChangeStage::Waiting("no leader is known".into()),
            (Some(leader), Some(replica)) if leader == self.config.node => {
                let step =
                    replica.while_open(replica_change::take_replacement_step(&replica, self, &request));
                tokio::time::timeout_at(deadline, step).await.ok().flatten().unwrap_or_else(timed_out)
            }
            (Some(leader), _) => {
                let stage = ReplacementStepCall::send(&self.peers, leader, shard, &request, deadline).await;
                stage.unwrap_or_else(|error| ReplicaChangeStage::Waiting(error.to_string()))
            }
        }
    }

    /// Notifies every member that the `outgoing_nodes` nodes are retired (removed for good). Returns a reason
    /// to wait unless both the new node and a quorum of the other members have persisted the retirement.
    /// Waiting for all members could block forever, because some may be lost too.
    async fn retire_nodes(
        &self,
        preflight: &ReplacementPreflight,
        outgoing_nodes: BTreeSet<NodeId>,
        new: NodeId,
        deadline: Instant,
    ) -> Option<String> {
        let mut other_members: BTreeSet<NodeId> =
            self.known_shard_memberships().iter().flat_map(Members::all_voters).collect();
        other_members.extend(preflight.voters());
        other_members.insert(new);
        other_members.retain(|node| !outgoing_nodes.contains(node) && *node != self.config.node);

        let history = preflight.replacements.clone().merge(&self.peer_registry.replacements());
        let update = ReplacementUpdate {
            history: history.merge(&ReplacementHistory::from_retired(outgoing_nodes.clone())),
            started_pair: None,
        };

        let mut nodes_without_replicas = &(&self.cluster_view.nodes() - &other_members) - &outgoing_nodes;
        nodes_without_replicas.remove(&self.config.node);
        let send = |node: NodeId| self.send_history_update(node, None, &update, deadline);
        let (results, _) = tokio::join!(
            join_all(other_members.iter().copied().map(send)),
            join_all(nodes_without_replicas.into_iter().map(send))
        );

        let persisted_on =
            other_members.iter().zip(&results).filter(|(_, result)| result.is_ok()).map(|(&node, _)| node);
        let mut persisted_on: BTreeSet<NodeId> = persisted_on.chain([self.config.node]).collect();
        let has_quorum = persisted_on.remove(&new) && persisted_on.len() * 2 > other_members.len() + 1;
        let error = results.into_iter().find_map(Result::err).filter(|_| !has_quorum);

        let local_result = self.send_history_update(self.config.node, None, &update, deadline).await;
        let error = error.or(local_result.err());
        error.map(|reason| {
            format!(
                "not enough nodes have recorded that {} retired: {reason}",
                subject_phrase(&outgoing_nodes)
            )
        })
    }
}

fn waiting_progress(shards: &[ShardId], reason: &str) -> ReplaceProgress {
    let shards = shards.iter().map(|&shard| (shard, ReplicaChangeStage::Waiting(reason.to_owned())));
    ReplaceProgress {
        is_done: false,
        shard_stages: shards.collect(),
        wait_reason: Some(reason.to_owned()),
        warnings: Vec::new(),
    }
}

/// Returns the start of a sentence about `nodes`, such as "node 1 is" or "node 1 and node 2 are".
fn subject_phrase(nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("node {node}")).collect();
    format!("{} {}", names.join(" and "), if names.len() == 1 { "is" } else { "are" })
}

/// Persists a replacement update and disconnects from the nodes that it retires. If it retires this node,
/// signals this node to exit instead. Returns `Some(reason)` if the update conflicts with the history.
pub(crate) async fn record_replacements(
    own_id: NodeId,
    registry: &PeerRegistry,
    peers: &PeerPool,
    update: ReplacementUpdate,
) -> Result<Option<String>, PeerRefusal> {
    let retired = update.history.retired_nodes().clone();
    if retired.contains(&own_id) {
        registry.evict(&format!("node {own_id} was replaced by another node"));
        return Ok(None);
    }
    match registry.record_replacement(update).await {
        Ok(()) => {}
        Err(RecordReplacementError::Conflict(conflict)) => return Ok(Some(conflict.to_string())),
        Err(error) => return Err(PeerRefusal::failed(error)),
    }
    for node in retired {
        peers.remove(node);
    }
    Ok(None)
}
