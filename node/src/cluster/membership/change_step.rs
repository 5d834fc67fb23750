//! Carries out one step of replacing a node or of moving a replica to another node. Runs on the shard's
//! leader.

use std::collections::BTreeSet;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{BasicNode, ChangeMembers, Precondition, ServerState};
use raft::members::Members;
use raft::peer::PeerPool;
use raft::types::{LogId, NodeId, RaftTypes};
use tracing::info;

use crate::cluster::failover::leadership;
use crate::cluster::journal_repair;
use crate::cluster::membership::replica_change::ReplicaChangeStage;
use crate::replica::Replica;
use crate::replica::departure::DepartureCause;
use crate::storage::order_archive::Archive;

/// Maximum lag, in entries, at which a learner is promoted to voter.
pub(super) const PROMOTION_LAG_MAX: u64 = 64;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ChangeStep {
    /// Nothing to do now; report this stage.
    Report(ReplicaChangeStage),
    /// Apply a membership change: `(change, keep removed voters as learners, stage after it commits)`.
    Change(ChangeMembers<NodeId, BasicNode>, bool, ReplicaChangeStage),
    TransferLeadership,
}

impl ChangeStep {
    /// Returns whether the incoming nodes must copy the shard's event and order files before this step. They
    /// must before a change of voters, and before a leadership transfer, because the leader may have files
    /// that its successor lacks. Returns `false` once joint consensus has begun.
    pub(super) fn needs_files_copied(&self, members: &Members) -> bool {
        let changes_voters = matches!(self, ChangeStep::Change(ChangeMembers::ReplaceAllVoters(_), ..));
        (changes_voters || *self == ChangeStep::TransferLeadership) && !members.is_joint()
    }
}

/// The state from which a leader computes a step.
pub(super) struct LeaderView {
    pub(super) leader: NodeId,
    /// The committed membership.
    pub(super) members: Members,
    /// The leader and the nodes that it is connected to.
    pub(super) connected: BTreeSet<NodeId>,
    membership_log_id: Option<LogId>,
}

impl LeaderView {
    /// Reads the leader's state. If this node does not lead or a membership change is uncommitted, the error
    /// is the stage to report.
    pub(super) fn from_replica(
        replica: &Replica,
        peers: &PeerPool,
    ) -> Result<LeaderView, ReplicaChangeStage> {
        let metrics = replica.raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader || !metrics.vote.committed {
            return Err(ReplicaChangeStage::Waiting(not_leader_reason(metrics.id)));
        }
        if metrics.membership_config.log_id() != metrics.committed_membership_config.log_id() {
            return Err(ReplicaChangeStage::Swapping);
        }
        Ok(LeaderView {
            leader: metrics.id,
            members: Members::from_log(&metrics.membership_config).ok_or(ReplicaChangeStage::Adding)?,
            connected: peers.connected_nodes().into_iter().chain([metrics.id]).collect(),
            membership_log_id: *metrics.membership_config.log_id(),
        })
    }

    /// Takes `step` and returns the resulting stage. A leadership transfer goes to one of `successors`.
    pub(super) async fn take_step(
        &self,
        replica: &Replica,
        step: ChangeStep,
        successors: Vec<NodeId>,
    ) -> ReplicaChangeStage {
        let raft = &replica.raft;
        match step {
            ChangeStep::Report(stage) => stage,
            ChangeStep::Change(change, keep_as_learners, stage) => {
                if let ChangeMembers::ReplaceAllVoters(voters) = &change {
                    debug_assert!(
                        voters.iter().all(|&node| self.members.contains(node)),
                        "a new voter was a learner, so a replica in doubt waits for it (ADR 38)"
                    );
                    debug_assert!(
                        !self.members.is_joint() || *voters == self.members.target_voters(),
                        "joint consensus ends before another change begins"
                    );
                }

                info!(shard = %replica.shard, ?change, "changing membership");
                // The change was computed from this membership, so it must not overwrite a concurrent change.
                let precondition =
                    Precondition::LastMembershipLogId { last_membership_log_id: self.membership_log_id };
                match raft.change_membership_if(change, keep_as_learners, [precondition]).await {
                    Ok(_) => {
                        // Until an entry follows the membership, a replica in doubt must wait for every node of the
                        // cluster (ADR 38). If this write fails, the next leader's first entry serves.
                        drop(raft.write_blank().await);
                        stage
                    }
                    Err(error) => ReplicaChangeStage::Waiting(describe_change_error(self.leader, &error)),
                }
            }
            ChangeStep::TransferLeadership => {
                if let Some(node) = leadership::least_lagging_node(raft, successors) {
                    leadership::transfer_leadership(replica, node, DepartureCause::Membership).await;
                }
                ReplicaChangeStage::TransferringLeadership
            }
        }
    }
}

/// Checks that `node` has copied the replica's event and order files. If not, the error is the stage to
/// report.
pub(super) async fn check_node_has_files(
    replica: &Replica,
    peers: &PeerPool,
    archive: &Archive,
    node: NodeId,
) -> Result<(), ReplicaChangeStage> {
    if !journal_repair::peer_has_all_local_events(replica, peers, node).await {
        return Err(ReplicaChangeStage::Waiting(format!("node {node} is copying the event journal")));
    }
    if !archive.is_copied_to(replica, peers, node).await {
        return Err(ReplicaChangeStage::Waiting(format!("node {node} is copying the archive")));
    }
    Ok(())
}

/// Checks that the leader has all events and archive files that the `outgoing` voters have. If not, the error
/// is the stage to report.
pub(super) async fn check_leader_has_files(
    replica: &Replica,
    peers: &PeerPool,
    archive: &Archive,
    outgoing: BTreeSet<NodeId>,
) -> Result<(), ReplicaChangeStage> {
    let leader = *replica.raft.node_id();
    for node in outgoing {
        if node != leader && !journal_repair::has_all_events_of_peer(replica, peers, node).await {
            return Err(ReplicaChangeStage::Waiting(format!("node {leader} is copying the event journal")));
        }
    }
    if !archive.is_copied_to(replica, peers, leader).await {
        return Err(ReplicaChangeStage::Waiting(format!("node {leader} is copying the archive")));
    }
    Ok(())
}

fn describe_change_error(
    leader: NodeId,
    error: &RaftError<RaftTypes, ClientWriteError<RaftTypes>>,
) -> String {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => not_leader_reason(leader),
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => {
            format!("node {leader} lost leadership; the change may still be committed")
        }
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => {
            "the membership changed concurrently".to_owned()
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_) => "another membership change is in progress".to_owned(),
            ChangeMembershipError::UncommittedLeaderLog(_) => {
                format!("node {leader} has only just become the leader")
            }
            error => format!("node {leader} cannot change the membership: {error}"),
        },
        RaftError::Fatal(_) => format!("node {leader} is shutting down"),
    }
}

fn not_leader_reason(node: NodeId) -> String {
    format!("node {node} is no longer the leader")
}
