//! Ends a replica's [`Doubt`], by learning from the other replicas what a dropped log frame may have held.
//! `docs/adr/0038-damaged-last-frame.md` has the argument.
//!
//! The replica needs two bounds: a vote that is at least as high as any that it forgot, and a log position that
//! covers every entry that it acknowledged. It gets them from a [`survey`] of the other nodes, or from a leader that
//! still commits without it. If neither is possible, it waits, until an operator accepts the possible loss.

pub(crate) mod answers;
pub(crate) mod survey;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use futures_util::future::{BoxFuture, join_all};
use openraft::raft::VoteRequest;
use raft::log::Doubt;
use raft::types::{LeaderId, LogId, NodeId, Vote};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, info, warn};

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::journal_repair;
use crate::cluster::view::ClusterView;
use crate::replica::Replica;
use crate::replica::shard::request::LeaderTerm;

/// Allows for slow syncs. A leader without a quorum answers much sooner.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Allows for a survey with a hung voter and a failed leadership check, and keeps the cluster's status prompt.
const DOUBTS_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Also allows for the sync of a vote, and stays below a client's timeout.
const ACCEPT_LOSS_TIMEOUT: Duration = Duration::from_secs(4);
/// After a power loss, the nodes start at different times. A shorter wait is not worth a warning.
const WARN_AFTER: Duration = Duration::from_secs(3);

// Asks a shard's leader to commit a new blank entry. The response is `None` if it has no quorum.
call!(pub(crate) CommitBlankCall = 47: () => Option<LogPosition>);

// Fetches the node's replicas that are in doubt.
call!(pub(crate) DoubtsCall = 48: AbsentVoters => Vec<ReplicaInDoubt>);

/// A [`LogId`] in a message. It has the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LogPosition {
    pub(crate) leader: LeaderTerm,
    pub(crate) index: u64,
}

impl From<LogId> for LogPosition {
    fn from(id: LogId) -> LogPosition {
        LogPosition { leader: id.leader_id.into(), index: id.index }
    }
}

impl From<LogPosition> for LogId {
    fn from(position: LogPosition) -> LogId {
        LogId { leader_id: position.leader.into(), index: position.index }
    }
}

/// What a replica in doubt does about voters that do not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AbsentVoters {
    Wait,
    /// Goes on with a quorum. Writes that only the absent voters have are lost.
    AcceptLoss,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReplicaInDoubt {
    pub shard: ShardId,
    pub node: NodeId,
    /// The absent nodes that may have the only copy of a write. Empty if the replica is being refilled.
    pub awaited_voters: BTreeSet<NodeId>,
    /// Whether this request has made the replica go on without them.
    pub is_loss_accepted: bool,
}

/// The replicas in doubt on the connected nodes.
#[derive(Debug, Default)]
pub struct ClusterDoubts {
    pub replicas: Vec<ReplicaInDoubt>,
    /// The nodes that did not answer in time, and may have further ones.
    pub silent_nodes: Vec<NodeId>,
}

impl ClusterView {
    /// Ends the doubt of each replica that is open or opens later.
    pub(crate) async fn resolve_doubts(self) {
        self.replicas.run_for_each(|replica| self.resolve_doubt(replica)).await;
    }

    async fn resolve_doubt(&self, replica: Arc<Replica>) {
        if replica.log.doubt().is_none() {
            return;
        }

        let shard = replica.shard;
        let mut warn_at = Some(Instant::now() + WARN_AFTER);
        // The survey is repeated while the replica is refilled. The entry that it waits for may not have been synced
        // anywhere, so a crash of its holder can lower the bound.
        while replica.log.doubt().is_some() {
            let doubt = self.narrow_doubt(&replica, AbsentVoters::Wait).await;
            if matches!(replica.log.settle_doubt().await, Ok(true)) {
                break;
            }

            if let Some(ReplicaInDoubt { awaited_voters, .. }) = doubt
                && !awaited_voters.is_empty()
                && warn_at.take_if(|at| *at <= Instant::now()).is_some()
            {
                warn!(
                    %shard,
                    ?awaited_voters,
                    "this replica cannot vote, because an absent voter may have the only copy of a write that it \
                     dropped; start that node, or see docs/operate/recovery.md#damaged-last-write"
                );
            }
            sleep(RETRY_INTERVAL).await;
        }

        replica.doubt_settled.notify_one();
        if replica.membership.get().all_voters() == BTreeSet::from([self.config.node]) {
            warn!(%shard, "the shard has no other voter, so the discarded frame is lost even if it was acknowledged");
        } else {
            info!(%shard, "the replica's log is no longer in doubt");
        }
    }

    /// Tries once to get the two bounds. Returns `None` if the replica's Raft group has stopped.
    async fn narrow_doubt(&self, replica: &Replica, policy: AbsentVoters) -> Option<ReplicaInDoubt> {
        let shard = replica.shard;
        let survey = self.survey(replica).await?;
        let absent_voters = survey.awaited_nodes();
        debug!(%shard, answers = ?survey.answers, ?absent_voters, "surveyed the shard's replicas");

        let vote = survey.highest_vote();
        let last_entry = survey.last_entry().map(LogId::from);
        let mut doubt = ReplicaInDoubt {
            shard,
            node: self.config.node,
            awaited_voters: BTreeSet::new(),
            is_loss_accepted: false,
        };

        if absent_voters.is_empty() {
            debug_assert!(
                survey.members().all_voters().iter().all(|node| survey.answers.contains_key(node)),
                "a quorum of answers is not enough"
            );
            journal_repair::note_loss_if_quorum_is_in_doubt(replica, &self.peers).await?;
            adopt_bounds(replica, vote, last_entry).await?;
            return Some(doubt);
        }
        if matches!(replica.log.doubt(), Some(Doubt::Entries { up_to }) if up_to <= last_entry) {
            return Some(doubt);
        }
        if let Some(entry) = self.commit_blank(shard, survey.leader()).await {
            adopt_bounds(replica, Some(entry.leader), Some(entry.into())).await?;
            return Some(doubt);
        }

        // Without a quorum the shard would stay down, and the loss would be for nothing.
        if policy == AbsentVoters::AcceptLoss && survey.has_quorum() {
            warn!(%shard, ?absent_voters, "an operator accepted the loss of writes that only absent voters have");
            replica.event_journal.note_loss().await.ok()?;
            adopt_bounds(replica, vote, last_entry).await?;
            doubt.is_loss_accepted = true;
        }
        doubt.awaited_voters = absent_voters;
        Some(doubt)
    }

    async fn commit_blank(&self, shard: ShardId, leader: Option<NodeId>) -> Option<LogPosition> {
        CommitBlankCall::send(&self.peers, leader?, shard, &(), Instant::now() + COMMIT_TIMEOUT).await.ok()?
    }

    /// Returns the replicas in doubt, after each has applied `policy`.
    pub fn replicas_in_doubt(&self, policy: AbsentVoters) -> BoxFuture<'_, ClusterDoubts> {
        let mut nodes = self.peers.connected_nodes();
        nodes.push(self.config.node);
        self.replicas_in_doubt_on(nodes, policy)
    }

    /// Like [`ClusterView::replicas_in_doubt`], but asks only `nodes`.
    pub fn replicas_in_doubt_on(
        &self,
        nodes: Vec<NodeId>,
        policy: AbsentVoters,
    ) -> BoxFuture<'_, ClusterDoubts> {
        let deadline = Instant::now()
            + match policy {
                AbsentVoters::Wait => DOUBTS_TIMEOUT,
                AbsentVoters::AcceptLoss => ACCEPT_LOSS_TIMEOUT,
            };
        let answers = join_all(
            nodes
                .into_iter()
                .map(|node| async move { (node, self.fetch_doubts(node, policy, deadline).await) }),
        );

        Box::pin(async move {
            let mut doubts = ClusterDoubts::default();
            for (node, answer) in answers.await {
                match answer {
                    Some(replicas) => doubts.replicas.extend(replicas),
                    None => doubts.silent_nodes.push(node),
                }
            }
            doubts
        })
    }

    async fn fetch_doubts(
        &self,
        node: NodeId,
        policy: AbsentVoters,
        deadline: Instant,
    ) -> Option<Vec<ReplicaInDoubt>> {
        if node == self.config.node {
            return timeout_at(deadline, self.local_doubts(policy)).await.ok();
        }

        DoubtsCall::send(&self.peers, node, ANY_SHARD, &policy, deadline).await.ok()
    }

    pub(crate) async fn local_doubts(&self, policy: AbsentVoters) -> Vec<ReplicaInDoubt> {
        let mut replicas = self.replicas.open_replicas();
        replicas.retain(|replica| replica.log.doubt().is_some());

        let attempts = replicas.iter().map(|replica| replica.while_open(self.narrow_doubt(replica, policy)));
        join_all(attempts).await.into_iter().flatten().flatten().collect()
    }
}

/// Durably raises the replica's vote to `vote`, and then lets it follow a leader until its log reaches `last_entry`.
async fn adopt_bounds(replica: &Replica, vote: Option<LeaderTerm>, last_entry: Option<LogId>) -> Option<()> {
    let state = replica.raft.with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
    let (own_vote, last_log_id) = state.await.ok()?;

    debug_assert!(
        replica.log.doubt() != Some(Doubt::VotesAndEntries) || !replica.raft.is_leader(),
        "a replica takes no part in Raft until it has the bounds"
    );

    // Once the replica follows a leader again, it has its votes back. Adopting a later candidate's would depose that
    // leader for nothing.
    if replica.log.doubt() == Some(Doubt::VotesAndEntries)
        && let Some(leader_id) = vote.map(LeaderId::from).filter(|&leader_id| leader_id > own_vote.leader_id)
    {
        // The request poses as a transfer, which ends the lease that a restarted replica gives its last leader. No
        // candidate gets the response, so it elects nobody.
        let request = VoteRequest {
            vote: Vote { leader_id, committed: false },
            last_log_id,
            leadership_transfer_from: Some(own_vote),
        };
        let response = replica.raft.vote(request).await.ok()?;
        if response.vote.leader_id < leader_id {
            return None;
        }
    }

    debug_assert!(
        replica.log.doubt() != Some(Doubt::VotesAndEntries)
            || replica.log.vote().map(|own| own.leader_id) >= vote.map(LeaderId::from),
        "the vote is stored before the replica follows a leader again"
    );
    replica.log.narrow_doubt(last_entry);
    Some(())
}

/// Handles [`CommitBlankCall`].
pub(crate) async fn commit_blank_as_leader(replica: &Replica) -> Option<LogPosition> {
    // The caller asks again and again. Without a quorum, each call would add an entry that cannot commit.
    let leader_term = replica.leader_info.borrow().as_ref()?.leader_term;
    if !replica.leadership_check.confirm(leader_term).await {
        return None;
    }

    let response = replica.raft.write_blank().await.ok()?;
    debug_assert_eq!(
        response.log_id.leader_id.node_id,
        *replica.raft.node_id(),
        "the entry is new, so no acknowledgement from before the caller's crash counts for it"
    );
    Some(response.log_id.into())
}
