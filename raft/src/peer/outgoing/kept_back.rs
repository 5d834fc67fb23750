//! What a follower need not hear of at once (ADRs 27 and 28).

use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::append::{Follower, ends_at};
use crate::types::{LogId, NodeId, Types};

/// What nobody waits for is kept back for so long, so that more goes in one message: each takes both sides about as long whatever it says.
/// Nobody waits for news of a commit alone, since the leader answers, and who comes to lead learns what is committed anyway; nor for
/// entries to reach a follower that a majority does without.
pub(super) const KEPT_BACK: Duration = Duration::from_millis(5);

/// Whether `append` tells who has been sent all up to `sent_up_to` of nothing but a commit, and may do so later. openraft takes the answer
/// to what was sent before, at `in_flight_since`, for one to this as well, and for a sign that this node led when it asked for this
/// to be sent: that is wrong by no more than such news wait.
pub(super) fn may_wait(
    append: &AppendEntriesRequest<Types>,
    sent_up_to: Option<LogId>,
    in_flight_since: Option<Instant>,
) -> bool {
    let is_known = sent_up_to.is_some() && append.prev_log_id == sent_up_to;
    append.entries.is_empty() && is_known && in_flight_since.is_none_or(|since| since.elapsed() < KEPT_BACK)
}

/// Whether `to` need not hear of further entries at once after `append`: commits go on without it, though it has all that it needs for
/// them. openraft reads the log only when it is asked for the next append, and so gives all of them together.
///
/// Those who are first in line to succeed the leader, and a majority together with it, hear of everything at once: whoever lacks entries
/// is not elected.
pub(super) fn may_rest(append: &AppendEntriesRequest<Types>, to: &Follower) -> bool {
    let leader = append.vote.leader_id;
    let Some((had, committed)) = to.acknowledged.to(leader).zip(append.leader_commit) else { return false };
    let is_behind = had < committed.index;
    let has_caught_up = ends_at(append) >= Some(committed);
    !append.entries.is_empty() && is_behind && has_caught_up && to.is_last_in_line(leader.node_id)
}

impl Follower {
    /// Whether those who would lead the shard before this one are a majority together with `leader`.
    fn is_last_in_line(&self, leader: NodeId) -> bool {
        let heirs = self.roster.heirs(leader, self.shard);
        let place = heirs.iter().position(|&heir| heir == self.node);
        place.is_some_and(|before| (before + 1) * 2 > heirs.len() + 1)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::members::{Members, Roster};
    use crate::peer::outgoing::acknowledged::Acknowledged;
    use crate::types::{Entry, LeaderId, Vote};

    const LEADER: LeaderId = LeaderId { term: 1, node_id: 1 };

    fn at(index: u64) -> LogId {
        LogId { leader_id: LEADER, index }
    }

    /// `node` of so many, which has acknowledged all up to `had`.
    fn follower(node: NodeId, nodes: u64, had: Option<u64>) -> Follower {
        let acknowledged = Arc::new(Acknowledged::default());
        had.into_iter().for_each(|had| acknowledged.hear(LEADER, at(had)));
        let members = Members::configured((1..=nodes).map(|node| (node, String::new())).collect());
        Follower { node, shard: 0, roster: Roster::new(members), acknowledged }
    }

    #[test]
    fn only_who_is_last_in_line_rests_and_only_while_commits_go_on_without_it() {
        // Entry 9, as far as entry `committed` is committed.
        let append = |committed: Option<u64>| AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(at(8)),
            entries: vec![Entry { log_id: at(9), payload: openraft::EntryPayload::Blank }],
            leader_commit: committed.map(at),
        };
        let last = |had| follower(3, 3, had);
        assert!(may_rest(&append(Some(8)), &last(Some(7))));
        assert!(!may_rest(&append(Some(7)), &last(Some(7))), "it may be waited for");
        assert!(!may_rest(&append(Some(8)), &last(None)), "it may not be there");
        assert!(!may_rest(&append(Some(10)), &last(Some(7))), "it has to catch up");
        assert!(!may_rest(&append(None), &last(Some(7))));
        let news = AppendEntriesRequest { entries: Vec::new(), ..append(Some(8)) };
        assert!(!may_rest(&news, &last(Some(7))));
        let resting = |nodes| -> Vec<NodeId> {
            let behind = |&node: &NodeId| may_rest(&append(Some(8)), &follower(node, nodes, Some(7)));
            (2..=nodes).filter(behind).collect()
        };
        assert_eq!([resting(2), resting(3), resting(4), resting(5)], [vec![], vec![3], vec![4], vec![4, 5]]);
        assert!(
            !may_rest(&append(Some(8)), &follower(9, 3, Some(7))),
            "who does not vote yet is to come near"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn only_news_of_a_commit_wait_and_only_behind_what_was_just_sent() {
        let at = |index| Some(at(index));
        let vote = Vote::new_committed(1, 1);
        let news =
            AppendEntriesRequest { vote, prev_log_id: at(7), entries: Vec::new(), leader_commit: at(7) };
        assert!(may_wait(&news, at(7), None));
        assert!(!may_wait(&news, at(6), None), "the follower may lack what comes before");
        assert!(!may_wait(&news, None, None), "or all of it");
        let just_now = Some(Instant::now());
        assert!(may_wait(&news, at(7), just_now));
        tokio::time::advance(KEPT_BACK).await;
        assert!(!may_wait(&news, at(7), just_now), "an answer to that says little of now");
        let entry = Entry { log_id: at(8).expect("one"), payload: openraft::EntryPayload::Blank };
        assert!(!may_wait(&AppendEntriesRequest { entries: vec![entry], ..news }, at(7), None));
    }
}
