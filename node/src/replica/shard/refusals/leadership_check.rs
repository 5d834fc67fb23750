//! Checks that this node is still the leader, by asking whether a quorum still votes for it in its term. This
//! is similar to Raft's ReadIndex.
//!
//! If a quorum reports this term, no later leader existed when the check started. The reason is that a node
//! records a vote before announcing it, so a node that helped elect a later leader would report a later term.
//! openraft's own check is not used, because it waits for each node's Raft task (ADR 5).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use engine::ShardId;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use raft::log::ShardLog;
use raft::members;
use raft::peer::PeerPool;
use raft::types::{LogId, NodeId, StoredMembership, Vote};
use tokio::time::{Instant, timeout_at};

use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::state_machine::Raft;

const CHECK_TIMEOUT: Duration = Duration::from_millis(500);
/// Time to wait for the voters that were fastest last time, before querying all other voters too.
const HEDGE_DELAY: Duration = Duration::from_millis(5);
/// Once in this many checks, all voters are queried at once to find out which are now the fastest.
const QUERY_ALL_EVERY_CHECKS: u64 = 100;

/// Confirms with a quorum that this node still leads one shard.
pub struct LeadershipCheck {
    peers: PeerPool,
    shard: ShardId,
    local_id: NodeId,
    log: ShardLog,
    /// Set once the Raft group is running.
    raft: Arc<OnceLock<Raft>>,
    checks_started: AtomicU64,
    /// Members of the last successful quorum, which are queried first.
    fastest_voters: Mutex<BTreeSet<NodeId>>,
}

impl LeadershipCheck {
    pub fn new(
        peers: PeerPool,
        shard: ShardId,
        local_id: NodeId,
        log: ShardLog,
        raft: Arc<OnceLock<Raft>>,
    ) -> LeadershipCheck {
        LeadershipCheck {
            peers,
            shard,
            local_id,
            log,
            raft,
            checks_started: AtomicU64::new(0),
            fastest_voters: Mutex::default(),
        }
    }

    pub fn local_vote(&self) -> Option<Vote> {
        self.log.certain_vote()
    }

    pub fn votes_for(&self, leader_term: LeaderTerm) -> bool {
        leader_term.has_vote(self.local_vote())
    }

    /// Runs one check. Returns `true` if this node was the leader in `leader_term` at or after the start of
    /// the call.
    pub async fn confirm(&self, leader_term: LeaderTerm) -> bool {
        let Some(membership) = self.current_membership(leader_term) else { return false };

        let should_query_all =
            self.checks_started.fetch_add(1, Ordering::Relaxed).is_multiple_of(QUERY_ALL_EVERY_CHECKS);
        let hedge_delay = if should_query_all { Duration::ZERO } else { HEDGE_DELAY };
        let fastest = self.lock_fastest_voters().clone();
        let deadline = Instant::now() + CHECK_TIMEOUT;

        // Not an async closure, whose future the compiler cannot prove to be `Send`.
        let query = |node| async move {
            self.peers
                .fetch_vote(node, self.shard.0, deadline)
                .await
                .is_ok_and(|vote| leader_term.has_vote(vote))
        };
        let voter_sets = membership.membership().get_joint_config();
        let agreeing_nodes =
            collect_quorum(voter_sets, self.local_id, &fastest, hedge_delay, deadline, query).await;
        agreeing_nodes.map(|agreed| *self.lock_fastest_voters() = agreed).is_some()
    }

    /// Returns whether `node` and this node form a quorum for `leader_term`. If so, a request that `node`
    /// forwards needs no check, provided that `node` still voted for that term when it received the request.
    pub fn is_confirmed_by(&self, node: NodeId, leader_term: LeaderTerm) -> bool {
        let pair = BTreeSet::from([self.local_id, node]);
        self.current_membership(leader_term)
            .is_some_and(|members| members::is_quorum(members.membership().get_joint_config(), &pair))
    }

    fn lock_fastest_voters(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.fastest_voters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the Raft group's membership, if it is up to date and this node still votes for `leader_term`.
    fn current_membership(&self, leader_term: LeaderTerm) -> Option<Arc<StoredMembership>> {
        // Read the Raft metrics first and the log second. A membership change reaches the log before it
        // reaches the metrics, so the second read reveals any change that the first one missed.
        let membership = Arc::clone(&self.raft.get()?.server_metrics().borrow_watched().membership_config);
        let is_current =
            !is_membership_outdated(*membership.log_id(), self.log.latest_membership(), leader_term);
        (is_current && self.votes_for(leader_term)).then_some(membership)
    }
}

/// Returns whether this leader has appended a membership entry newer than `in_metrics`. Such an entry takes
/// effect before the Raft metrics show it.
fn is_membership_outdated(in_metrics: Option<LogId>, in_log: Option<LogId>, leader_term: LeaderTerm) -> bool {
    in_log
        .is_some_and(|newest| LeaderTerm::from(newest.leader_id) == leader_term && in_metrics < Some(newest))
}

/// Queries voters until those that agree form a quorum with `local_id`, and returns that quorum.
///
/// Queries only as many nodes as needed, starting with `fastest`, and all the rest after `hedge_delay`.
async fn collect_quorum<F: Future<Output = bool>>(
    voter_sets: &[BTreeSet<NodeId>],
    local_id: NodeId,
    fastest: &BTreeSet<NodeId>,
    hedge_delay: Duration,
    deadline: Instant,
    query: impl Fn(NodeId) -> F,
) -> Option<BTreeSet<NodeId>> {
    let other_voters: BTreeSet<NodeId> =
        voter_sets.iter().flatten().copied().filter(|&node| node != local_id).collect();
    let mut unqueried = other_voters.intersection(fastest).chain(other_voters.difference(fastest));
    let mut agreeing_nodes = BTreeSet::from([local_id]);
    // Nodes that have agreed or whose response is pending.
    let mut agreeing_or_pending_nodes = agreeing_nodes.clone();
    let mut pending_queries = FuturesUnordered::new();
    let mut wake_at = deadline.min(Instant::now() + hedge_delay);

    while !members::is_quorum(voter_sets, &agreeing_nodes) {
        let should_hedge = Instant::now() >= wake_at;
        while should_hedge || !members::is_quorum(voter_sets, &agreeing_or_pending_nodes) {
            let Some(&node) = unqueried.next() else { break };
            agreeing_or_pending_nodes.insert(node);
            pending_queries.push(query(node).map(move |agrees| (node, agrees)));
        }
        if should_hedge {
            wake_at = deadline;
        }
        if !members::is_quorum(voter_sets, &agreeing_or_pending_nodes) {
            return None;
        }

        match timeout_at(wake_at, pending_queries.next()).await {
            Ok(Some((node, true))) => {
                agreeing_nodes.insert(node);
            }
            Ok(Some((node, false))) => {
                agreeing_or_pending_nodes.remove(&node);
            }
            Err(_) if wake_at < deadline => {}
            Ok(None) | Err(_) => return None,
        }
    }
    Some(agreeing_nodes)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use raft::types::LeaderId;
    use tokio::time::sleep;

    use super::*;

    /// Runs a check from node 1 of three. Nodes 2 and 3 respond as given by `(delay_ms, agrees)`. Returns the
    /// quorum and the queried nodes.
    async fn run_three_node_check(
        fastest: NodeId,
        hedge_delay: Duration,
        responses: [(u64, bool); 2],
    ) -> (Option<BTreeSet<NodeId>>, Vec<NodeId>) {
        let queried = RefCell::new(Vec::new());
        let deadline = Instant::now() + CHECK_TIMEOUT;
        let query = async |node: NodeId| {
            queried.borrow_mut().push(node);
            let (delay_ms, agrees) = responses[usize::try_from(node - 2).expect("the others are 2 and 3")];
            sleep(Duration::from_millis(delay_ms)).await;
            agrees
        };
        let voters = [[1, 2, 3].into()];
        let agreeing_nodes =
            collect_quorum(&voters, 1, &[1, fastest].into(), hedge_delay, deadline, query).await;
        (agreeing_nodes, queried.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn leadership_check_queries_only_the_fastest_quorum() {
        let run_check = async |fastest, hedge_delay| {
            run_three_node_check(fastest, hedge_delay, [(4, true), (1, true)]).await
        };
        assert_eq!(run_check(2, HEDGE_DELAY).await, (Some([1, 2].into()), vec![2]));
        assert_eq!(run_check(3, HEDGE_DELAY).await, (Some([1, 3].into()), vec![3]));
        assert_eq!(
            run_check(2, Duration::ZERO).await,
            (Some([1, 3].into()), vec![2, 3]),
            "querying all finds the fastest"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn another_voter_is_queried_after_a_rejection_or_delay() {
        let run_check = async |responses| run_three_node_check(2, HEDGE_DELAY, responses).await;
        assert_eq!(run_check([(1, false), (1, true)]).await, (Some([1, 3].into()), vec![2, 3]));
        let started_at = Instant::now();
        assert_eq!(run_check([(400, true), (1, true)]).await, (Some([1, 3].into()), vec![2, 3]));
        assert_eq!(started_at.elapsed(), HEDGE_DELAY + Duration::from_millis(1));
        assert_eq!(run_check([(400, true), (300, false)]).await, (Some([1, 2].into()), vec![2, 3]));
    }

    #[test]
    fn metrics_are_outdated_after_leader_appends_membership() {
        let entry = |term, index| Some(LogId { leader_id: LeaderId { term, node_id: 1 }, index });
        let outdated =
            |in_metrics, in_log| is_membership_outdated(in_metrics, in_log, LeaderTerm { term: 4, node: 1 });
        assert!(outdated(entry(3, 7), entry(4, 9)) && outdated(None, entry(4, 9)));
        assert!(!outdated(entry(4, 9), entry(4, 9)), "the metrics have caught up");
        assert!(!outdated(entry(3, 7), entry(3, 8)), "an earlier leader's entry was truncated");
        assert!(!outdated(entry(3, 7), None));
    }

    #[tokio::test(start_paused = true)]
    async fn leadership_check_fails_without_quorum() {
        assert_eq!(run_three_node_check(2, HEDGE_DELAY, [(1, false), (1, false)]).await.0, None);
        assert_eq!(
            run_three_node_check(2, HEDGE_DELAY, [(600, true), (700, true)]).await.0,
            None,
            "responses miss the deadline"
        );
        let run_check = async |voters: &[BTreeSet<NodeId>], agreeing: &[NodeId]| {
            let query = async |node| agreeing.contains(&node);
            collect_quorum(voters, 1, &BTreeSet::new(), HEDGE_DELAY, Instant::now() + CHECK_TIMEOUT, query)
                .await
        };
        assert_eq!(run_check(&[[1].into()], &[]).await, Some([1].into()), "a single voter is a quorum");
        let joint = [[1, 2, 3].into(), [1, 4, 5].into()];
        assert_eq!(run_check(&joint, &[2, 3]).await, None, "joint consensus needs a majority of both sets");
        assert_eq!(run_check(&joint, &[3, 5]).await, Some([1, 3, 5].into()));
    }
}
