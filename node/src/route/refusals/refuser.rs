//! Runs a [`RefusalRound`] on a follower, and answers it on the leader.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::ShardId;
use raft::log::ShardLog;
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use super::delegated_round::Delegates;
use crate::base::peer_call::{Call, call};
use crate::replica::Replica;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::ShardInbox;
use crate::replica::shard::leader::info::LeaderInfoResponse;
use crate::replica::shard::refusals::candidates::{Refusable, Refusals};
use crate::replica::shard::refusals::round::{RefusalRound, Verdict, draft_refusals};
use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::stats::ShardStats;
use crate::route::leader_cache::LeaderCache;

/// Fewer requests are forwarded, which costs no more than a round and is faster.
const ROUND_REQUESTS_MIN: usize = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node is not asked after it refused nothing. The product has just changed, so another try would
/// probably only add a round trip.
pub(super) const PAUSE_AFTER_DECLINE: Duration = Duration::from_millis(10);
/// How long a node is not asked after a failed call. It may be down, or run a release without rounds.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(2);

// Asks a shard's leader to confirm the refusals that the calling follower has drafted.
call!(pub RefusalRoundCall = 40: RefusalRound => RoundResponse);

#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct RoundResponse {
    /// As in [`ForwardResponse`](crate::route::ForwardResponse).
    pub(crate) leader_info: Option<LeaderInfoResponse>,
    pub(crate) verdict: Verdict,
}

/// The requests of a round, returned with their confirmed refusals.
pub(super) struct RoundResult<T> {
    pub(super) requests: Vec<T>,
    pub(super) refusals: Refusals,
    /// Whether the round did not take place, or the leader declined a whole draft.
    pub(super) is_declined: bool,
}

impl<T> RoundResult<T> {
    pub(super) fn none_refused(requests: Vec<T>) -> RoundResult<T> {
        RoundResult { requests, refusals: Vec::new(), is_declined: true }
    }
}

/// Runs the rounds of one shard on this node.
pub(crate) struct Refuser {
    shard: ShardId,
    peers: PeerPool,
    inbox: Arc<ShardInbox>,
    is_serving: watch::Receiver<bool>,
    raft_log: ShardLog,
    leader_cache: Arc<LeaderCache>,
    pub(super) stats: Arc<ShardStats>,
    pub(super) product_cache: Arc<ProductCache>,
    pub(super) delegates: Delegates,
    /// The next [`RefusalRound::round_trip_us`].
    round_trip_us: AtomicU64,
    /// The nodes that are not asked for now.
    paused_until: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Refuser {
    pub(crate) fn new(
        slot: &ReplicaSlot,
        peers: PeerPool,
        leader_cache: Arc<LeaderCache>,
        product_cache: Arc<ProductCache>,
    ) -> Refuser {
        Refuser {
            shard: slot.shard,
            peers,
            inbox: Arc::clone(&slot.inbox),
            is_serving: slot.watch_serving(),
            raft_log: slot.log.clone(),
            leader_cache,
            stats: Arc::clone(&slot.stats),
            product_cache,
            delegates: Delegates::new(slot.membership.clone()),
            round_trip_us: AtomicU64::new(0),
            paused_until: Mutex::default(),
        }
    }

    pub(super) fn has_replica(&self) -> bool {
        *self.is_serving.borrow()
    }

    /// Drafts refusals from this node's replica, and asks `leader` to confirm them. Drops `requests` if the replica
    /// closes meanwhile.
    ///
    /// `short_path_wait` is how long the requests have been on the short path, if they are on it.
    pub(super) async fn run_round<T: Refusable + Send + 'static>(
        &self,
        leader: LeaderTerm,
        requests: Vec<T>,
        short_path_wait: Option<Duration>,
    ) -> RoundResult<T> {
        let started_at = Instant::now();
        if self.is_paused(leader.node) && !requests.iter().any(T::is_unverified) {
            return RoundResult::none_refused(requests);
        }

        // The index must be read in the same step as the drafts, because the leader trusts them if it has that index.
        let drafted = self.inbox.inspect(move |core| {
            (draft_refusals(core.engine(), &requests), core.last_applied().map_or(0, |id| id.index), requests)
        });
        let Some(((drafts, positions), applied_index, requests)) = drafted.await else {
            return RoundResult::none_refused(Vec::new());
        };
        if positions.iter().all(Option::is_none) {
            return RoundResult { is_declined: false, ..RoundResult::none_refused(requests) };
        }

        // If the leader declines, attempts must leave the short path and become requests before they are forwarded.
        // Twice the time that it took to get here is an estimate for that.
        let detour = short_path_wait.map_or(Duration::ZERO, |wait| 2 * (wait + started_at.elapsed()));
        let round = RefusalRound {
            leader_term: leader,
            applied_index,
            // The vote is read after the attempts arrived, so it counts toward the quorum that they need.
            sender_votes_for_leader: leader.has_vote(self.raft_log.certain_vote()),
            round_trip_us: self.round_trip_us.load(Ordering::Relaxed),
            drafts,
        };
        let response = self.call::<RefusalRoundCall>(leader.node, RefusalRoundCall::body(&round)).await;
        let Some(RoundResponse { leader_info, verdict }) = response else {
            return RoundResult::none_refused(requests);
        };

        let round_trip = started_at.elapsed() + detour;
        self.round_trip_us.store(round_trip.as_micros().try_into().unwrap_or(0), Ordering::Relaxed);
        // A node that only runs rounds forwards nothing, so nothing else would renew its copy of the leader's clock.
        if let Some(info) = leader_info {
            self.leader_cache.update(info);
        }

        let refusals = verdict.refusals(&round.drafts, &positions);
        #[cfg(feature = "simulation")]
        crate::replica::simulation::on_follower_refusals(&refusals);
        match refusals.iter().flatten().count() {
            0 => self.pause(leader.node, PAUSE_AFTER_DECLINE),
            count => self.stats.record_follower_refusals(count),
        }
        let is_declined = verdict.confirmed.is_empty() || verdict.confirmed.contains(&false);
        RoundResult { requests, refusals, is_declined }
    }

    /// Counts a round's time as the forwarding delay of the attempts that it refused. The others count when they are
    /// forwarded.
    pub(super) fn record_delay(&self, started_at: Instant, refusals: &Refusals) {
        let refusal_count = refusals.iter().flatten().count();
        if refusal_count > 0 {
            self.stats.record_forward(started_at.elapsed(), refusal_count);
        }
    }

    pub(super) async fn call<C: Call>(&self, node: NodeId, body: Bytes) -> Option<C::Response> {
        let call = self.peers.call(node, self.shard.0, C::KIND, body, Instant::now() + CALL_TIMEOUT);
        let response = C::response(node, call.await).ok();
        if response.is_none() {
            self.pause(node, PAUSE_AFTER_FAILURE);
        }
        response
    }

    pub(super) fn pause(&self, node: NodeId, duration: Duration) {
        let until = Instant::now() + duration;
        self.lock_pauses().entry(node).and_modify(|old| *old = until.max(*old)).or_insert(until);
    }

    pub(super) fn is_paused(&self, node: NodeId) -> bool {
        self.lock_pauses().get(&node).is_some_and(|&until| Instant::now() < until)
    }

    fn lock_pauses(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.paused_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn is_worth_a_round(request_count: usize) -> bool {
    request_count >= ROUND_REQUESTS_MIN || ignores_load()
}

/// The simulation's few clients would otherwise never cause a round.
pub(super) fn ignores_load() -> bool {
    #[cfg(feature = "simulation")]
    return crate::replica::simulation::is_simulating();
    #[cfg(not(feature = "simulation"))]
    false
}

/// Handles [`RefusalRoundCall`] on the leader.
pub(crate) async fn handle_round_call(
    replica: &Replica,
    from: NodeId,
    body: &[u8],
) -> Result<Bytes, PeerRefusal> {
    let round = RefusalRoundCall::request(body)?;

    // The check may come before the decision, because it only has to follow the attempts' arrival. With three
    // replicas, the follower's vote and this node's are a quorum, and no call is needed.
    let check = &replica.leadership_check;
    let is_leader = (round.sender_votes_for_leader && check.is_confirmed_by(from, round.leader_term))
        || Box::pin(check.confirm(round.leader_term)).await;
    let verdict = if is_leader { replica.inbox.confirm_round(round).await } else { Verdict::default() };

    let leader_info = replica.leader_info.borrow().as_ref().map(|info| info.to_response(ClockReading::now()));
    RefusalRoundCall::respond(&RoundResponse { leader_info, verdict })
}
