//! Asks a shard's voters whether they, too, have seen the leader's process exit, and picks its successor.
//!
//! Each voter runs the same poll and compares the same answers, so they agree on one candidate without taking turns.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::time::{Instant, timeout_at};

use crate::base::peer_call::{Call, call};
use crate::cluster::health::Health;
use crate::cluster::log_doubt::LogPosition;
use crate::replica::Replica;
use crate::replica::shard::request::LeaderTerm;

/// After this many heartbeats, each follower gives up on the leader by itself anyway.
const POLL_HEARTBEATS_MAX: u64 = 2;
/// Extra wait for the other voters once a quorum has answered. Two voters that heard different quorums could both campaign.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(10);

// Responds once the node has seen the leader exit. `None` means that it follows another leader, or cannot vote.
call!(pub LeaderExitCall = 50: LeaderTerm => Option<Candidacy>);

/// How well a voter could succeed the leader. The greatest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Candidacy {
    /// This counts first, because a node does not vote for a shorter log than its own.
    pub(crate) last_entry: Option<LogPosition>,
    pub(crate) is_healthy: bool,
}

/// Handles [`LeaderExitCall`].
pub(crate) async fn candidacy_after_exit(
    replica: &Replica,
    peers: &PeerPool,
    health: &Health,
    leader: LeaderTerm,
) -> Option<Candidacy> {
    peers.wait_for_exit(leader.node).await;

    let state = replica.raft.with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
    let (vote, last_log_id) = state.await.ok()?;
    let candidacy = Candidacy {
        last_entry: last_log_id.map(LogPosition::from),
        is_healthy: health.can_lead() && !health.has_unsteady_links(),
    };
    (leader.has_vote(Some(vote)) && replica.log.doubt().is_none()).then_some(candidacy)
}

/// Returns the best candidate, if a quorum has seen `leader` exit.
pub(super) async fn choose_successor(
    replica: &Replica,
    peers: &PeerPool,
    leader: LeaderTerm,
    own: Candidacy,
) -> Option<NodeId> {
    let own_id = *replica.raft.node_id();
    let members = replica.membership.get();
    let order = members.failover_order(leader.node, replica.shard.0);

    let mut deadline = Instant::now()
        + Duration::from_millis(POLL_HEARTBEATS_MAX * replica.raft.config().heartbeat_interval);
    let ask = move |node| async move {
        Some((node, LeaderExitCall::send(peers, node, replica.shard, &leader, deadline).await.ok()??))
    };
    let mut answers =
        FuturesUnordered::from_iter(order.iter().copied().filter(|&node| node != own_id).map(ask));

    let mut candidacies = BTreeMap::from([(own_id, own)]);
    let mut has_quorum = false;
    while let Ok(Some(answer)) = timeout_at(deadline, answers.next()).await {
        candidacies.extend(answer);
        has_quorum = members.is_quorum(&BTreeSet::from_iter(candidacies.keys().copied()));
        if has_quorum {
            deadline = deadline.min(Instant::now() + STRAGGLER_TIMEOUT);
        }
    }

    // Among equals, the first in the shard's order wins.
    let best = order.iter().copied().min_by_key(|node| Reverse(candidacies.get(node)));
    let successor = best.filter(|_| has_quorum)?;

    debug_assert_ne!(successor, leader.node, "the leader does not succeed itself");
    debug_assert!(
        order.iter().filter_map(|node| candidacies.get(node)).all(|other| {
            candidacies.get(&successor).is_some_and(|best| best.last_entry >= other.last_entry)
        }),
        "the quorum will vote for the successor, because none of it has a longer log"
    );
    Some(successor)
}
