//! Collects the answers to a [`Survey`] from nodes of any release, and gives this node's own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use engine::ShardId;
use futures_util::future::join_all;
use openraft::{RaftState, ServerState};
use raft::members::Members;
use raft::peer::{Error, PeerRefusal};
use raft::types::{LogId, NodeId, RaftTypes};
use tokio::time::Instant;

use super::LogPosition;
use super::survey::{Answer, LogReport, Survey};
use crate::base::peer_call::{Call, call};
use crate::cluster::view::ClusterView;
use crate::replica::{Replica, members_publisher};

const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);

// Tells a replica that the caller is in doubt, and fetches its answer to the survey.
call!(pub(crate) SurveyCall = 56: () => Answer);

// Makes a voter open its replica. Bystanders answer it with their logs too.
call!(pub(crate) LogReportCall = 46: () => LogReport);

impl ClusterView {
    /// Surveys the replica's shard once. Returns `None` if its Raft group has stopped.
    pub(super) async fn survey(&self, replica: &Replica) -> Option<Survey> {
        let mut survey = Survey {
            answers: BTreeMap::from([(self.config.node, local_answer(replica).await?)]),
            unconfirmed_nodes: BTreeSet::new(),
            known_members: self.members(replica.shard),
            all_nodes: self.nodes_ever_met(),
        };

        // The members come first, because their reports usually show that no other node is needed.
        let mut asked = BTreeSet::from([self.config.node]);
        loop {
            let members = BTreeSet::from_iter(survey.members().nodes().chain(survey.known_members.nodes()));
            let mut nodes = &members - &asked;
            if nodes.is_empty() {
                self.confirm_newest_log(&mut survey, replica.shard).await;
                nodes = &survey.needed_nodes() - &asked;
            }
            if nodes.is_empty() {
                break;
            }

            asked.extend(&nodes);
            self.ask(&mut survey, replica, nodes).await;
        }

        if survey.reports().count() < survey.answers.len() {
            self.ask_again(&mut survey, replica).await;
        }
        Some(survey)
    }

    /// A node that answered without a log may have led until a moment before, and used a lost vote or acknowledgement.
    /// Only the votes and logs that are read after its answer are sure to show that.
    async fn ask_again(&self, survey: &mut Survey, replica: &Replica) {
        let had_logs = BTreeSet::from_iter(survey.reports().map(|(node, _)| node));
        let with_replica = survey.answers.extract_if(.., |_, answer| *answer != Answer::NoReplica);
        let nodes = BTreeSet::from_iter(with_replica.map(|(node, _)| node));
        self.ask(survey, replica, nodes).await;

        // The same goes for a node that has no log to report only now, so it must wait for the next survey.
        survey.answers.retain(|node, answer| !had_logs.contains(node) || matches!(answer, Answer::Log(_)));
        self.confirm_newest_log(survey, replica.shard).await;
    }

    /// Asks the unconfirmed voters for a pre-vote. They refuse it if their tombstone is beyond the newest log.
    async fn confirm_newest_log(&self, survey: &mut Survey, shard: ShardId) {
        let newest = survey.last_entry().map(LogId::from);
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let confirm = |&node| async move {
            self.peers.check_log_is_acceptable(node, shard.0, newest, deadline).await.is_ok().then_some(node)
        };

        let voters = &survey.members().all_voters() & &survey.unconfirmed_nodes;
        for node in join_all(voters.iter().map(confirm)).await.into_iter().flatten() {
            survey.unconfirmed_nodes.remove(&node);
        }
    }

    /// A node registers a peer before that peer's first Raft message, so the registry has even the nodes that the stored
    /// layout lacks. Gateways are included, because a node keeps its replicas for a while after it gets that role.
    fn nodes_ever_met(&self) -> BTreeSet<NodeId> {
        let mut nodes = &self.peer_registry.registered_nodes() - &self.peer_registry.retired_nodes();
        nodes.extend(self.nodes());
        nodes
    }

    async fn ask(&self, survey: &mut Survey, replica: &Replica, mut nodes: BTreeSet<NodeId>) {
        let own_id = self.config.node;
        if nodes.remove(&own_id) {
            survey.answers.extend(local_answer(replica).await.map(|answer| (own_id, answer)));
        }

        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let voters = &survey.members().all_voters();
        let fetch = |node| async move {
            let answer = SurveyCall::send(&self.peers, node, replica.shard, &(), deadline).await;
            // A voter may not have opened its replica yet.
            if answer.as_ref().err().and_then(refusal) == Some(&PeerRefusal::UnknownShard)
                && voters.contains(&node)
            {
                let report = LogReportCall::send(&self.peers, node, replica.shard, &(), deadline).await;
                return (node, report.map(Answer::Log), true);
            }
            (node, answer, false)
        };

        for (node, answer, lacks_floor) in join_all(nodes.into_iter().map(fetch)).await {
            let answer = match answer {
                Ok(answer) => answer,
                Err(error) if refusal(&error) == Some(&PeerRefusal::UnknownShard) => Answer::NoReplica,
                Err(_) => continue,
            };
            survey.answers.insert(node, answer);
            if lacks_floor {
                survey.unconfirmed_nodes.insert(node);
            }
        }
    }

    /// Handles [`SurveyCall`].
    pub(crate) async fn handle_survey_call(
        &self,
        replica: &Replica,
        from: NodeId,
    ) -> Result<Bytes, PeerRefusal> {
        self.forget_acknowledgements(replica, from).await;
        SurveyCall::respond(&local_answer(replica).await.ok_or(PeerRefusal::Stopping)?)
    }

    /// Handles [`LogReportCall`].
    pub(crate) async fn handle_log_report_call(
        &self,
        replica: &Replica,
        from: NodeId,
    ) -> Result<Bytes, PeerRefusal> {
        self.forget_acknowledgements(replica, from).await;
        let report = replica.raft.with_raft_state(log_report).await;
        LogReportCall::respond(&report.map_err(|_| PeerRefusal::Stopping)?)
    }

    /// A leader must send again what `follower` has acknowledged and dropped. openraft has to allow that first, because
    /// only the match index keeps the resulting conflict from reaching it.
    async fn forget_acknowledgements(&self, replica: &Replica, follower: NodeId) {
        if matches!(replica.raft.trigger().allow_next_revert(&follower, true).await, Ok(Ok(()))) {
            self.peers.match_index(follower, replica.shard.0).forget();
        }
    }
}

fn refusal(error: &Error) -> Option<&PeerRefusal> {
    match error {
        Error::Refused { refusal, .. } => Some(refusal),
        _ => None,
    }
}

async fn local_answer(replica: &Replica) -> Option<Answer> {
    let own_id = *replica.raft.node_id();
    let tombstone = replica.tombstone;

    let answer = replica.raft.with_raft_state(move |state| {
        let effective = state.membership_state.effective();
        let committed = state.membership_state.committed();
        let is_voter = effective.voter_ids().chain(committed.voter_ids()).any(|node| node == own_id);
        let last_log_id = state.log_ids.last().copied();
        let may_campaign =
            is_voter && members_publisher::allows_campaign(own_id, tombstone, effective, last_log_id);

        // A log report has no floor, so a replica that is behind its tombstone must not give one.
        let has_caught_up = tombstone.is_none_or(|tombstone| tombstone.allows_vote_for(last_log_id));
        let is_leading = matches!(state.server_state, ServerState::Leader | ServerState::Candidate);
        if has_caught_up && (may_campaign || is_leading) {
            return Answer::Log(log_report(state));
        }
        let floor = tombstone.and_then(|tombstone| tombstone.last_log_id).max(*committed.log_id());
        Answer::Bystander { vote: state.vote_ref().leader_id.into(), floor: floor.map(LogPosition::from) }
    });
    answer.await.ok()
}

fn log_report(state: &RaftState<RaftTypes>) -> LogReport {
    LogReport {
        vote: state.vote_ref().leader_id.into(),
        last_entry: state.log_ids.last().copied().map(LogPosition::from),
        members: Members::from_log(state.membership_state.effective()),
        is_leader: state.server_state == ServerState::Leader,
    }
}
