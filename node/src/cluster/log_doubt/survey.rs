//! Decides whether the answers to a survey cover all that a replica in doubt may have promised, and to whom.
//!
//! `tests/recovery/recovery.pml` checks these rules exhaustively. Change the two together.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use raft::members::Members;
use raft::types::NodeId;

use super::LogPosition;
use crate::replica::shard::request::LeaderTerm;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LogReport {
    pub(crate) vote: LeaderTerm,
    pub(crate) last_entry: Option<LogPosition>,
    /// The newest membership in the log.
    pub(crate) members: Option<Members>,
    pub(crate) is_leader: bool,
}

/// What a node says about its replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Answer {
    Log(LogReport),
    /// The replica neither leads nor may campaign. It keeps its log to itself, because the shard might never get an
    /// entry that only this replica has, and the doubt would then never end.
    Bystander {
        vote: LeaderTerm,
        /// The replica knows that the shard's log has come this far, from its tombstone or a committed membership.
        floor: Option<LogPosition>,
    },
    NoReplica,
}

/// The answers of a shard's replicas, including this node's. All were given after this node started.
pub(super) struct Survey {
    pub(super) answers: BTreeMap<NodeId, Answer>,
    /// The voters that had to open their replica, and so reported no floor, until they have confirmed that they would vote for the
    /// newest log.
    pub(super) unconfirmed_nodes: BTreeSet<NodeId>,
    /// Stands in while no report has a membership.
    pub(super) known_members: Members,
    /// Every node that may ever have had this node's vote or acknowledgement.
    pub(super) all_nodes: BTreeSet<NodeId>,
}

impl Survey {
    pub(super) fn reports(&self) -> impl Iterator<Item = (NodeId, &LogReport)> {
        self.answers.iter().filter_map(|(&node, answer)| match answer {
            Answer::Log(report) => Some((node, report)),
            Answer::Bystander { .. } | Answer::NoReplica => None,
        })
    }

    /// Returns the membership of the newest log, because the dropped frame may have changed it.
    pub(super) fn members(&self) -> &Members {
        let with_members = self.reports().filter(|(_, report)| report.members.is_some());
        let newest = with_members.max_by_key(|(_, report)| report.last_entry);
        newest.and_then(|(_, report)| report.members.as_ref()).unwrap_or(&self.known_members)
    }

    pub(super) fn last_entry(&self) -> Option<LogPosition> {
        self.reports().filter_map(|(_, report)| report.last_entry).max()
    }

    /// Returns `None` before the first election.
    pub(super) fn highest_vote(&self) -> Option<LeaderTerm> {
        let votes = self.answers.values().filter_map(|answer| match answer {
            Answer::Log(LogReport { vote, .. }) | Answer::Bystander { vote, .. } => Some(*vote),
            Answer::NoReplica => None,
        });
        votes.filter(|vote| vote.term > 0).max()
    }

    /// Returns whether no node outside the newest membership can lead any more.
    ///
    /// That holds once one of its voters has committed a later entry as the leader. A node that the membership removes
    /// never gets that entry, and cannot win an election without it.
    fn is_membership_established(&self) -> bool {
        let members = self.members();
        let Some(newest) = self.last_entry() else { return false };
        let is_from_newest_log =
            self.reports().any(|(_, report)| report.last_entry == Some(newest) && report.members.is_some());

        // A voter that has voted again may have got the entry from a later leader. The entry could then still be
        // overwritten, although a quorum has it.
        let has_later_entry = |report: &LogReport| {
            let is_later =
                |last: LogPosition| last.leader == newest.leader && Some(last.index) > members.log_index;
            report.vote == newest.leader && report.last_entry.is_some_and(is_later)
        };
        let witnesses = self.reports().filter(|(_, report)| has_later_entry(report)).map(|(node, _)| node);

        is_from_newest_log && members.is_voter(newest.leader.node) && members.is_quorum(&witnesses.collect())
    }

    /// Returns the voters that have forgotten a newer log than any in the survey, or know of one. Such a voter has been
    /// removed since, so the shard has gone on elsewhere.
    fn outdated_voters(&self) -> BTreeSet<NodeId> {
        let mut voters = self.members().all_voters();
        voters.retain(|node| match self.answers.get(node) {
            Some(Answer::Log(_)) => self.unconfirmed_nodes.contains(node),
            Some(Answer::Bystander { floor, .. }) => *floor > self.last_entry(),
            Some(Answer::NoReplica) => true,
            None => false,
        });
        voters
    }

    /// Returns the nodes that must answer. Learners are among them, because a leader may have promoted one in an entry
    /// that only the learner still has.
    pub(super) fn needed_nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::from_iter(self.members().nodes());
        if !self.is_membership_established() || !self.outdated_voters().is_empty() {
            nodes.extend(&self.all_nodes);
        }
        nodes
    }

    /// Returns the nodes that keep the bounds from being sure.
    pub(super) fn awaited_nodes(&self) -> BTreeSet<NodeId> {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::SurveyOfNewestVoters) {
            let mut needed = self.members().all_voters();
            needed.extend(self.highest_vote().map(|vote| vote.node));
            needed.retain(|node| self.answers.get(node).is_none_or(|answer| *answer == Answer::NoReplica));
            return needed;
        }

        // An outdated voter is running, so an operator can do more about a node that is silent.
        let mut silent_nodes = self.needed_nodes();
        silent_nodes.retain(|node| !self.answers.contains_key(node));
        if silent_nodes.is_empty() { self.outdated_voters() } else { silent_nodes }
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        let leaders = self.reports().filter(|(_, report)| report.is_leader);
        leaders.map(|(_, report)| report.vote).max().map(|vote| vote.node)
    }

    pub(super) fn has_quorum(&self) -> bool {
        let with_replica = self.answers.iter().filter(|(_, answer)| **answer != Answer::NoReplica);
        self.members().is_quorum(&with_replica.map(|(&node, _)| node).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERSHIP_INDEX: u64 = 7;

    fn position(leader: NodeId, index: u64) -> LogPosition {
        LogPosition { leader: LeaderTerm { term: 4, node: leader }, index }
    }

    fn members(voters: &[NodeId]) -> Members {
        let members = Members::from_config(voters.iter().map(|&node| (node, String::new())).collect());
        Members { log_index: Some(MEMBERSHIP_INDEX), ..members }
    }

    fn report(leader: NodeId, index: u64, voters: &[NodeId]) -> LogReport {
        let last_entry = position(leader, index);
        let members = Some(members(voters));
        LogReport { vote: last_entry.leader, last_entry: Some(last_entry), members, is_leader: false }
    }

    fn bystander(floor: Option<LogPosition>) -> Answer {
        Answer::Bystander { vote: LeaderTerm { term: 5, node: 3 }, floor }
    }

    /// Returns a survey in a cluster of five nodes.
    fn survey(reports: &[(NodeId, &LogReport)]) -> Survey {
        Survey {
            answers: reports.iter().map(|&(node, report)| (node, Answer::Log(report.clone()))).collect(),
            unconfirmed_nodes: BTreeSet::new(),
            known_members: members(&[1, 2, 3]),
            all_nodes: (1..=5).collect(),
        }
    }

    /// Returns a survey in which `nodes` have all sent `report`.
    fn unanimous(nodes: &[NodeId], report: &LogReport) -> Survey {
        survey(&Vec::from_iter(nodes.iter().map(|&node| (node, report))))
    }

    fn awaited(survey: &Survey) -> Vec<NodeId> {
        Vec::from_iter(survey.awaited_nodes())
    }

    #[test]
    fn every_member_must_report_but_no_other_node() {
        let mut report = report(3, 9, &[1, 2, 3]);
        assert_eq!(awaited(&unanimous(&[2, 3], &report)), [1], "a quorum is not enough");
        assert_eq!(awaited(&unanimous(&[1, 2, 3], &report)), [0; 0]);

        report.members.as_mut().expect("a membership").addresses.insert(4, String::new());
        assert_eq!(awaited(&unanimous(&[1, 2, 3], &report)), [4], "node 4 is a learner");
    }

    #[test]
    fn newest_log_decides_who_must_report() {
        let older = LogReport { last_entry: Some(position(3, 5)), ..report(3, 9, &[1, 2, 3]) };
        let newer = report(3, 9, &[2, 3, 4, 5]);
        assert_eq!(awaited(&survey(&[(2, &older), (3, &newer), (4, &newer)])), [1, 5]);
    }

    #[test]
    fn every_node_must_report_until_a_quorum_has_an_entry_after_the_membership() {
        let behind = report(1, MEMBERSHIP_INDEX, &[1, 3, 4]);
        let ahead = report(1, MEMBERSHIP_INDEX + 1, &[1, 3, 4]);
        assert_eq!(awaited(&survey(&[(1, &ahead), (3, &behind), (4, &behind)])), [2, 5]);
        assert_eq!(awaited(&survey(&[(1, &ahead), (3, &behind), (4, &ahead)])), [0; 0]);

        let voted_again = LogReport { vote: LeaderTerm { term: 6, node: 1 }, ..ahead.clone() };
        let mut survey = survey(&[(1, &ahead), (3, &behind), (4, &voted_again)]);
        assert_eq!(awaited(&survey), [2, 5]);

        survey.answers.extend([(2, bystander(None)), (5, Answer::NoReplica)]);
        assert_eq!(awaited(&survey), [0; 0]);
    }

    #[test]
    fn leader_that_has_removed_itself_must_report_although_another_node_has_a_higher_vote() {
        let follower = report(2, 9, &[1, 3, 4]);
        let candidate = LogReport { vote: LeaderTerm { term: 5, node: 1 }, ..follower.clone() };
        assert_eq!(awaited(&survey(&[(1, &candidate), (3, &follower), (4, &follower)])), [2, 5]);
    }

    #[test]
    fn directory_that_is_catching_up_does_not_report_for_the_old_one() {
        let mut survey = unanimous(&[2, 3], &report(2, 9, &[1, 2, 3]));
        survey.answers.insert(1, bystander(Some(position(2, 9))));
        assert_eq!(awaited(&survey), [0; 0], "the old directory had nothing newer");

        survey.answers.insert(1, bystander(Some(position(2, 10))));
        assert_eq!(awaited(&survey), [4, 5]);
        survey.answers.extend([(4, Answer::NoReplica), (5, Answer::NoReplica)]);
        assert_eq!(awaited(&survey), [1]);
    }

    #[test]
    fn vote_of_a_bystander_counts_because_it_may_be_a_voter_that_lags() {
        let mut survey = unanimous(&[2, 3], &report(2, 9, &[1, 2, 3]));
        survey.answers.insert(1, bystander(None));
        assert_eq!(survey.highest_vote(), Some(LeaderTerm { term: 5, node: 3 }));
    }

    #[test]
    fn voter_that_reported_no_floor_must_confirm_the_newest_log() {
        let mut survey = unanimous(&[1, 2, 3], &report(2, 9, &[1, 2, 3]));
        survey.unconfirmed_nodes.insert(1);
        assert_eq!(awaited(&survey), [4, 5]);
        assert!(survey.has_quorum());
    }

    #[test]
    fn newest_log_without_a_membership_establishes_none() {
        let current = report(1, 9, &[1, 2, 3]);
        let without_members = LogReport { members: None, ..report(1, 10, &[]) };
        assert_eq!(awaited(&survey(&[(1, &without_members), (2, &current), (3, &current)])), [4, 5]);
    }
}
