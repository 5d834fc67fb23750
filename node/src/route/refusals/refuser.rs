//! Refuses a crowd's attempts without forwarding them to the leader.
//!
//! A follower runs a [`RefusalRound`]. A busy node without a replica lets the followers do that in turn. Neither
//! executes an attempt, so whatever is not refused can still be forwarded.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{Feature, ShardId, codec};
use raft::log::ShardLog;
use raft::members::SharedMembership;
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use crate::base::peer_call::{Call, call};
use crate::replica::Replica;
use crate::replica::product_cache::{ProductCache, RefusalKinds};
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::ShardInbox;
use crate::replica::shard::leader::info::LeaderInfoResponse;
use crate::replica::shard::refusals::candidates::{Refusable, Refusals};
use crate::replica::shard::refusals::round::{RefusalRound, Verdict, draft_refusals};
use crate::replica::shard::request::{LeaderRequest, LeaderTerm, ShardOp};
use crate::replica::shard::stats::ShardStats;
use crate::route::leader_cache::LeaderCache;

/// Fewer requests are forwarded, which costs no more than a round and is faster.
const ROUND_REQUESTS_MIN: usize = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node is not asked after it refused nothing. The product has just changed, so another try would
/// probably only add a round trip.
const PAUSE_AFTER_DECLINE: Duration = Duration::from_millis(10);
/// How long a node is not asked after a failed call. It may be down, or run a release without rounds.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(2);
/// The attempts per second from which a node without a replica uses the followers. That takes a second round trip,
/// which is worthwhile only if it relieves the leader.
const SPREAD_RATE_MIN: usize = 2_000;
/// Keeps a stalled follower from using up the shard's concurrent calls.
const CALLS_PER_FOLLOWER_MAX: usize = 3;

// Asks a shard's leader to confirm the refusals that the calling follower has drafted.
call!(pub RefusalRoundCall = 40: RefusalRound => RoundResponse);

// Asks a follower to refuse those of a batch of attempts that it can. It executes none of them.
call!(pub(crate) RefuseCall = 41: Vec<LeaderRequest> => Refusals);

#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub struct RoundResponse {
    /// As in [`ForwardResponse`](crate::route::ForwardResponse).
    pub(crate) leader_info: Option<LeaderInfoResponse>,
    pub(crate) verdict: Verdict,
}

pub(crate) struct Refuser {
    shard: ShardId,
    peers: PeerPool,
    inbox: Arc<ShardInbox>,
    is_serving: watch::Receiver<bool>,
    raft_log: ShardLog,
    membership: SharedMembership,
    stats: Arc<ShardStats>,
    leader_cache: Arc<LeaderCache>,
    product_cache: Arc<ProductCache>,
    round_trip_us: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    paused_until: BTreeMap<NodeId, Instant>,
    follower_calls: BTreeMap<NodeId, Arc<Semaphore>>,
    turn: usize,
    /// A second since boot, and the attempts in it and in the one before.
    attempt_counts: (u64, [usize; 2]),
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
            membership: slot.membership.clone(),
            stats: Arc::clone(&slot.stats),
            leader_cache,
            product_cache,
            round_trip_us: AtomicU64::new(0),
            state: Mutex::default(),
        }
    }

    /// Removes and returns the attempts whose product this node last saw as unavailable.
    pub(crate) fn take_candidates<T: AsRef<LeaderRequest>>(&self, requests: &mut Vec<T>) -> Vec<T> {
        if !is_worth_a_round(requests.len()) {
            return Vec::new();
        }

        let kinds = if self.stats.has(Feature::CrowdRounds) {
            RefusalKinds::OfProducts
        } else {
            RefusalKinds::SoldOutOrScheduled
        };
        let forecast = self.product_cache.refusal_forecast();
        let is_candidate = |request: &T| match &request.as_ref().op {
            ShardOp::Command(command, Some(_)) => forecast.expects(kinds, command),
            _ => false,
        };
        if requests.iter().all(is_candidate) {
            return std::mem::take(requests);
        }
        requests.extract_if(.., |request| is_candidate(request)).collect()
    }

    pub(crate) fn has_replica(&self) -> bool {
        *self.is_serving.borrow()
    }

    /// Returns `requests`, which must all be addressed to `leader`, with their refusals. Drops them if the replica
    /// closes meanwhile.
    pub(crate) async fn refuse<T: AsRef<LeaderRequest> + Send + 'static>(
        &self,
        leader: LeaderTerm,
        requests: Vec<T>,
    ) -> (Vec<T>, Refusals) {
        if self.has_replica() {
            return self.run_round(leader, requests, None).await;
        }
        let Some((follower, _permit)) = self.next_follower(leader.node, requests.len()) else {
            return (requests, Vec::new());
        };
        let body = codec::encode(&requests.iter().map(T::as_ref).collect::<Vec<&LeaderRequest>>());
        let refusals = self.call::<RefuseCall>(follower, body.into()).await.unwrap_or_default();
        if refusals.iter().all(Option::is_none) {
            self.pause(follower, PAUSE_AFTER_DECLINE);
        }
        (requests, refusals)
    }

    /// `short_path_wait` is how long the requests have been on the short path, if they are on it.
    pub(crate) async fn run_round<T: Refusable + Send + 'static>(
        &self,
        leader: LeaderTerm,
        requests: Vec<T>,
        short_path_wait: Option<Duration>,
    ) -> (Vec<T>, Refusals) {
        let started_at = Instant::now();
        if self.lock().is_paused(leader.node) {
            return (requests, Vec::new());
        }

        let drafted = self.inbox.inspect(move |core| {
            (draft_refusals(core.engine(), &requests), core.last_applied().map_or(0, |id| id.index), requests)
        });
        let Some(((drafts, positions), applied_index, requests)) = drafted.await else {
            return (Vec::new(), Vec::new());
        };
        if positions.iter().all(Option::is_none) {
            return (requests, Vec::new());
        }

        // If the leader declines, attempts must leave the short path and become requests before they are forwarded.
        // Twice the time that it took to get here is an estimate for that.
        let detour = short_path_wait.map_or(Duration::ZERO, |wait| 2 * (wait + started_at.elapsed()));
        let round = RefusalRound {
            leader_term: leader,
            applied_index,
            sender_votes_for_leader: self
                .raft_log
                .certain_vote()
                .is_some_and(|vote| leader == vote.leader_id.into()),
            round_trip_us: self.round_trip_us.load(Ordering::Relaxed),
            drafts,
        };
        let response = self.call::<RefusalRoundCall>(leader.node, RefusalRoundCall::body(&round)).await;
        let Some(RoundResponse { leader_info, verdict }) = response else { return (requests, Vec::new()) };

        let round_trip = started_at.elapsed() + detour;
        self.round_trip_us.store(round_trip.as_micros().try_into().unwrap_or(0), Ordering::Relaxed);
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
        (requests, refusals)
    }

    /// Returns the voter whose turn it is, or `None` if the attempts should go to the leader.
    fn next_follower(&self, leader: NodeId, attempt_count: usize) -> Option<(NodeId, OwnedSemaphorePermit)> {
        let mut state = self.lock();
        let is_busy = state.count_attempts(attempt_count) >= SPREAD_RATE_MIN || ignores_load();
        let voters = is_busy.then(|| self.membership.get().all_voters())?;
        state.turn = (state.turn + 1).checked_rem(voters.len())?;
        let node =
            *voters.iter().nth(state.turn).filter(|&&node| node != leader && !state.is_paused(node))?;
        let new_limit = || Arc::new(Semaphore::new(CALLS_PER_FOLLOWER_MAX));
        let permit =
            Arc::clone(state.follower_calls.entry(node).or_insert_with(new_limit)).try_acquire_owned();
        Some((node, permit.ok()?))
    }

    async fn call<C: Call>(&self, node: NodeId, body: Bytes) -> Option<C::Response> {
        let call = self.peers.call(node, self.shard.0, C::KIND, body, Instant::now() + CALL_TIMEOUT);
        let response = C::response(node, call.await).ok();
        if response.is_none() {
            self.pause(node, PAUSE_AFTER_FAILURE);
        }
        response
    }

    fn pause(&self, node: NodeId, duration: Duration) {
        let until = Instant::now() + duration;
        self.lock().paused_until.entry(node).and_modify(|old| *old = until.max(*old)).or_insert(until);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Handles [`RefuseCall`] on the node with the id `node`.
    pub(crate) async fn handle_refuse_call(&self, node: NodeId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let requests = RefuseCall::request(body)?;
        let refusals = match requests.first().map(|request| request.leader_term) {
            Some(leader) if leader.node != node => self.run_round(leader, requests, None).await.1,
            _ => Vec::new(),
        };
        RefuseCall::respond(&refusals)
    }
}

pub(crate) fn is_worth_a_round(request_count: usize) -> bool {
    request_count >= ROUND_REQUESTS_MIN || ignores_load()
}

/// The simulation's few clients would otherwise never cause a round.
fn ignores_load() -> bool {
    #[cfg(feature = "simulation")]
    return crate::replica::simulation::is_simulating();
    #[cfg(not(feature = "simulation"))]
    false
}

impl State {
    fn is_paused(&self, node: NodeId) -> bool {
        self.paused_until.get(&node).is_some_and(|&until| Instant::now() < until)
    }

    /// Counts attempts, and returns the recent number per second without them.
    fn count_attempts(&mut self, count: usize) -> usize {
        let second = ClockReading::now().since_boot_ms / 1_000;
        let [current, previous] = match self.attempt_counts {
            (counted, counts) if counted == second => counts,
            (counted, [current, _]) if counted + 1 == second => [0, current],
            _ => [0, 0],
        };
        self.attempt_counts = (second, [current + count, previous]);
        current.max(previous)
    }
}

/// Handles [`RefusalRoundCall`].
pub(crate) async fn handle_round_call(
    replica: &Replica,
    from: NodeId,
    body: &[u8],
) -> Result<Bytes, PeerRefusal> {
    let round = RefusalRoundCall::request(body)?;
    let check = &replica.leadership_check;
    let is_leader = (round.sender_votes_for_leader && check.is_confirmed_by(from, round.leader_term))
        || Box::pin(check.confirm(round.leader_term)).await;
    let verdict = if is_leader { replica.inbox.confirm_refusals(round).await } else { Verdict::default() };
    let leader_info = replica.leader_info.borrow().as_ref().map(|info| info.to_response(ClockReading::now()));
    RefusalRoundCall::respond(&RoundResponse { leader_info, verdict })
}
