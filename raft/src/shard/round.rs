//! Checks that a quorum still votes for this node's leader term, similar to Raft's ReadIndex.
//!
//! A node records a vote before announcing it. A node that still reports this term has therefore not helped
//! elect a later leader, and if a quorum does, no later leader existed when the round started. openraft's own
//! check relies on the same argument, but goes through each node's Raft task and can mismatch responses (ADR
//! 5).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use engine::ShardId;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout_at};

use super::machine::Raft;
use super::request::Leadership;
use crate::log::ShardLog;
use crate::members;
use crate::peer::Peers;
use crate::types::{LogId, NodeId, StoredMembership, Vote};

const WITHIN: Duration = Duration::from_millis(500);
/// Time to wait for the preferred nodes before querying all others too.
const PATIENCE: Duration = Duration::from_millis(5);
/// Number of rounds after which all voters are queried at once, to find the fastest again.
const ALL_EVERY: u64 = 100;

/// Quorum check of a leader term for one shard.
pub struct Rounds {
    peers: Peers,
    shard: ShardId,
    own: NodeId,
    log: ShardLog,
    /// Set once the Raft group is running.
    raft: Arc<OnceLock<Raft>>,
    begun: AtomicU64,
    /// Members of the last successful quorum, which are queried first.
    quickest: Mutex<BTreeSet<NodeId>>,
}

impl Rounds {
    /// Creates the check for `shard` on node `local_id`.
    pub fn new(
        peers: Peers,
        shard: ShardId,
        own: NodeId,
        log: ShardLog,
        raft: Arc<OnceLock<Raft>>,
    ) -> Rounds {
        Rounds { peers, shard, own, log, raft, begun: AtomicU64::new(0), quickest: Mutex::default() }
    }

    /// Returns this node's current vote.
    pub fn vote(&self) -> Option<Vote> {
        self.log.vote()
    }

    /// Returns whether this node's current vote is for `leader_term`.
    pub fn votes_for(&self, leadership: Leadership) -> bool {
        is_for(self.vote(), leadership)
    }

    /// Runs one round. Returns `true` if this node led `leader_term` at or after the start of the call.
    pub async fn confirm(&self, leadership: Leadership) -> bool {
        let Some(members) = self.members(leadership) else { return false };
        let asks_all = self.begun.fetch_add(1, Ordering::Relaxed).is_multiple_of(ALL_EVERY);
        let patience = if asks_all { Duration::ZERO } else { PATIENCE };
        let quickest = self.quickest().clone();
        let deadline = Instant::now() + WITHIN;
        let ask = async |node| {
            self.peers.vote(node, self.shard.0, deadline).await.is_ok_and(|vote| is_for(vote, leadership))
        };
        let voters = members.membership().get_joint_config();
        let agreed = majority(voters, self.own, &quickest, patience, deadline, ask).await;
        agreed.map(|agreed| *self.quickest() = agreed).is_some()
    }

    /// Returns whether `node` and this node form a quorum for `leader_term`. If so, a fresh vote from `node`
    /// is equivalent to a round.
    pub fn is_confirmed_by(&self, node: NodeId, leadership: Leadership) -> bool {
        let both = BTreeSet::from([self.own, node]);
        self.members(leadership)
            .is_some_and(|members| members::are_majority(members.membership().get_joint_config(), &both))
    }

    fn quickest(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.quickest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the membership, if it is up to date and this node still votes for `leader_term`.
    fn members(&self, leadership: Leadership) -> Option<Arc<StoredMembership>> {
        // Read the Raft metrics first, since the log is never behind them.
        let known = Arc::clone(&self.raft.get()?.server_metrics().borrow_watched().membership_config);
        let is_known = !is_outdated(*known.log_id(), self.log.newest_members(), leadership);
        (is_known && self.votes_for(leadership)).then_some(known)
    }
}

/// Returns whether this leader has appended a membership entry newer than `known`. Such an entry takes effect
/// before the Raft metrics show it.
fn is_outdated(known: Option<LogId>, newest: Option<LogId>, leadership: Leadership) -> bool {
    newest.is_some_and(|newest| Leadership::from(newest.leader_id) == leadership && known < Some(newest))
}

fn is_for(vote: Option<Vote>, leadership: Leadership) -> bool {
    vote.is_some_and(|vote| Leadership::from(vote.leader_id) == leadership)
}

/// Queries voters until those that agree form a quorum with `local_id`, and returns that quorum.
///
/// Queries only as many nodes as needed, starting with `fastest`, and all the rest after `hedge_delay`.
async fn majority(
    voters: &[BTreeSet<NodeId>],
    own: NodeId,
    quickest: &BTreeSet<NodeId>,
    patience: Duration,
    deadline: Instant,
    ask: impl AsyncFn(NodeId) -> bool,
) -> Option<BTreeSet<NodeId>> {
    let others: BTreeSet<NodeId> = voters.iter().flatten().copied().filter(|&node| node != own).collect();
    let mut rest = others.intersection(quickest).chain(others.difference(quickest));
    let mut agreed = BTreeSet::from([own]);
    // Nodes that have agreed or whose response is pending.
    let mut hopeful = agreed.clone();
    let mut asked = FuturesUnordered::new();
    let mut patience = deadline.min(Instant::now() + patience);
    let say = async |node| (node, ask(node).await);
    while !members::are_majority(voters, &agreed) {
        let is_late = Instant::now() >= patience;
        while is_late || !members::are_majority(voters, &hopeful) {
            let Some(&node) = rest.next() else { break };
            hopeful.insert(node);
            asked.push(say(node));
        }
        if is_late {
            patience = deadline;
        }
        if !members::are_majority(voters, &hopeful) {
            return None;
        }
        match timeout_at(patience, asked.next()).await {
            Ok(Some((node, true))) => {
                agreed.insert(node);
            }
            Ok(Some((node, false))) => {
                hopeful.remove(&node);
            }
            Err(_) if patience < deadline => {}
            Ok(None) | Err(_) => return None,
        }
    }
    Some(agreed)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::sleep;

    use super::*;
    use crate::types::LeaderId;

    /// Runs a round from node 1 of three. Nodes 2 and 3 respond as given by `(delay_ms, agrees)`. Returns the
    /// quorum and the queried nodes.
    async fn among_three(
        quickest: NodeId,
        patience: Duration,
        answers: [(u64, bool); 2],
    ) -> (Option<BTreeSet<NodeId>>, Vec<NodeId>) {
        let asked = RefCell::new(Vec::new());
        let deadline = Instant::now() + WITHIN;
        let ask = async |node: NodeId| {
            asked.borrow_mut().push(node);
            let (after, says) = answers[usize::try_from(node - 2).expect("the others are 2 and 3")];
            sleep(Duration::from_millis(after)).await;
            says
        };
        let voters = [[1, 2, 3].into()];
        let agreed = majority(&voters, 1, &[1, quickest].into(), patience, deadline, ask).await;
        (agreed, asked.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn as_many_are_asked_as_it_takes_and_the_quickest_first() {
        let among = async |quickest, patience| among_three(quickest, patience, [(4, true), (1, true)]).await;
        assert_eq!(among(2, PATIENCE).await, (Some([1, 2].into()), vec![2]));
        assert_eq!(among(3, PATIENCE).await, (Some([1, 3].into()), vec![3]));
        assert_eq!(
            among(2, Duration::ZERO).await,
            (Some([1, 3].into()), vec![2, 3]),
            "querying all finds the fastest"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_others_are_asked_once_one_says_no_or_takes_long() {
        let among = async |answers| among_three(2, PATIENCE, answers).await;
        assert_eq!(among([(1, false), (1, true)]).await, (Some([1, 3].into()), vec![2, 3]));
        let began = Instant::now();
        assert_eq!(among([(400, true), (1, true)]).await, (Some([1, 3].into()), vec![2, 3]));
        assert_eq!(began.elapsed(), PATIENCE + Duration::from_millis(1));
        assert_eq!(among([(400, true), (300, false)]).await, (Some([1, 2].into()), vec![2, 3]));
    }

    #[test]
    fn members_are_outdated_once_their_leader_has_added_an_entry_about_them() {
        let entry = |term, index| Some(LogId { leader_id: LeaderId { term, node_id: 1 }, index });
        let outdated = |known, newest| is_outdated(known, newest, Leadership { term: 4, node: 1 });
        assert!(outdated(entry(3, 7), entry(4, 9)) && outdated(None, entry(4, 9)));
        assert!(!outdated(entry(4, 9), entry(4, 9)), "the metrics have caught up");
        assert!(!outdated(entry(3, 7), entry(3, 8)), "an earlier leader's entry was truncated");
        assert!(!outdated(entry(3, 7), None));
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_majority_nothing_is_confirmed() {
        assert_eq!(among_three(2, PATIENCE, [(1, false), (1, false)]).await.0, None);
        assert_eq!(
            among_three(2, PATIENCE, [(600, true), (700, true)]).await.0,
            None,
            "responses miss the deadline"
        );
        let say = async |voters: &[BTreeSet<NodeId>], yes: &[NodeId]| {
            let ask = async |node| yes.contains(&node);
            majority(voters, 1, &BTreeSet::new(), PATIENCE, Instant::now() + WITHIN, ask).await
        };
        assert_eq!(say(&[[1].into()], &[]).await, Some([1].into()), "a single voter is a quorum");
        let changing = [[1, 2, 3].into(), [1, 4, 5].into()];
        assert_eq!(say(&changing, &[2, 3]).await, None, "joint consensus needs a majority of both sets");
        assert_eq!(say(&changing, &[3, 5]).await, Some([1, 3, 5].into()));
    }
}
