//! Decides which appends can be delayed and coalesced (ADRs 27 and 28).

use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use super::append::{Follower, ends_at};
use crate::types::{LogId, NodeId, Types};

/// Delay for messages that no client waits for. Coalescing pays off because a message costs both sides about
/// the same regardless of size.
///
/// This applies to commit-only appends, since the leader responds to clients and a new leader determines the
/// commit index anyway, and to entries for a follower that is not needed for the quorum.
pub(super) const KEPT_BACK: Duration = Duration::from_millis(5);

/// Returns whether `append` only carries a commit index, follows `sent_up_to` and can be delayed.
///
/// openraft counts the response to the previous append, sent at `in_flight_since`, as acknowledging this one
/// too, and as proof of leadership when it issued this one. That is off by at most `COALESCE_DELAY`.
pub(super) fn may_wait(
    append: &AppendEntriesRequest<Types>,
    sent_up_to: Option<LogId>,
    in_flight_since: Option<Instant>,
) -> bool {
    let is_known = sent_up_to.is_some() && append.prev_log_id == sent_up_to;
    append.entries.is_empty() && is_known && in_flight_since.is_none_or(|since| since.elapsed() < KEPT_BACK)
}

/// Returns whether the entries after `append` can be delayed: commits are proceeding without `follower`, and
/// it has been sent all committed entries. openraft reads the log only when polled for the next append, so
/// the delayed entries form one batch.
///
/// The first failover candidates, which form a quorum with the leader, are never delayed, because a node that
/// lacks entries cannot be elected.
pub(super) fn may_rest(append: &AppendEntriesRequest<Types>, to: &Follower) -> bool {
    let leader = append.vote.leader_id;
    let Some((had, committed)) = to.acknowledged.to(leader).zip(append.leader_commit) else { return false };
    let is_behind = had < committed.index;
    let has_caught_up = ends_at(append) >= Some(committed);
    !append.entries.is_empty() && is_behind && has_caught_up && to.is_last_in_line(leader.node_id)
}

impl Follower {
    /// Returns whether `leader` and the failover candidates ahead of this follower already form a quorum.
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

    /// Returns follower `node` in a cluster of `nodes`, with match index `acked`.
    fn follower(node: NodeId, nodes: u64, had: Option<u64>) -> Follower {
        let acknowledged = Arc::new(Acknowledged::default());
        had.into_iter().for_each(|had| acknowledged.hear(LEADER, at(had)));
        let members = Members::configured((1..=nodes).map(|node| (node, String::new())).collect());
        Follower { node, shard: 0, roster: Roster::new(members), acknowledged }
    }

    #[test]
    fn only_who_is_last_in_line_rests_and_only_while_commits_go_on_without_it() {
        // An append of entry 9 with commit index `committed`.
        let append = |committed: Option<u64>| AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(at(8)),
            entries: vec![Entry { log_id: at(9), payload: openraft::EntryPayload::Blank }],
            leader_commit: committed.map(at),
        };
        let last = |had| follower(3, 3, had);
        assert!(may_rest(&append(Some(8)), &last(Some(7))));
        assert!(!may_rest(&append(Some(7)), &last(Some(7))), "the quorum may need it");
        assert!(!may_rest(&append(Some(8)), &last(None)), "it may be down");
        assert!(!may_rest(&append(Some(10)), &last(Some(7))), "it must catch up");
        assert!(!may_rest(&append(None), &last(Some(7))));
        let news = AppendEntriesRequest { entries: Vec::new(), ..append(Some(8)) };
        assert!(!may_rest(&news, &last(Some(7))));
        let resting = |nodes| -> Vec<NodeId> {
            let behind = |&node: &NodeId| may_rest(&append(Some(8)), &follower(node, nodes, Some(7)));
            (2..=nodes).filter(behind).collect()
        };
        assert_eq!([resting(2), resting(3), resting(4), resting(5)], [vec![], vec![3], vec![4], vec![4, 5]]);
        assert!(!may_rest(&append(Some(8)), &follower(9, 3, Some(7))), "a learner must catch up");
    }

    #[tokio::test(start_paused = true)]
    async fn only_news_of_a_commit_wait_and_only_behind_what_was_just_sent() {
        let at = |index| Some(at(index));
        let vote = Vote::new_committed(1, 1);
        let news =
            AppendEntriesRequest { vote, prev_log_id: at(7), entries: Vec::new(), leader_commit: at(7) };
        assert!(may_wait(&news, at(7), None));
        assert!(!may_wait(&news, at(6), None), "the follower may lack earlier entries");
        assert!(!may_wait(&news, None, None), "nothing was sent yet");
        let just_now = Some(Instant::now());
        assert!(may_wait(&news, at(7), just_now));
        tokio::time::advance(KEPT_BACK).await;
        assert!(!may_wait(&news, at(7), just_now), "the in-flight append is too old to prove leadership");
        let entry = Entry { log_id: at(8).expect("one"), payload: openraft::EntryPayload::Blank };
        assert!(!may_wait(&AppendEntriesRequest { entries: vec![entry], ..news }, at(7), None));
    }
}
