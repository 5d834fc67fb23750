//! A delegated round: a busy node without a replica sends its crowd's attempts to the followers in turn, and they run
//! the rounds. The leader then checks hashes instead of decoding every attempt of every such node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use engine::codec;
use raft::members::SharedMembership;
use raft::peer::PeerRefusal;
use raft::types::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::refuser::{PAUSE_AFTER_DECLINE, Refuser, RoundResult, ignores_load};
use crate::base::peer_call::{Call, call};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::refusals::candidates::Refusals;
use crate::replica::shard::request::{LeaderRequest, LeaderTerm};

/// The attempts per second from which a node without a replica uses the followers. That takes a second round trip,
/// which is worthwhile only if it relieves the leader.
const SPREAD_RATE_MIN: usize = 2_000;
/// Keeps a stalled follower from using up the shard's concurrent calls.
const CALLS_PER_FOLLOWER_MAX: usize = 3;

// Asks a follower to refuse those of a batch of attempts that it can. It executes none of them.
call!(pub(crate) DelegatedRoundCall = 41: Vec<LeaderRequest> => Refusals);

/// Chooses the follower for each delegated round.
pub(super) struct Delegates {
    membership: SharedMembership,
    state: Mutex<DelegateState>,
}

#[derive(Default)]
struct DelegateState {
    call_limits: BTreeMap<NodeId, Arc<Semaphore>>,
    /// The index of the voter that had the last turn.
    turn: usize,
    rate: AttemptRate,
}

#[derive(Clone, Copy, Default)]
struct AttemptRate {
    /// Seconds since boot.
    second: u64,
    in_this_second: usize,
    in_previous_second: usize,
}

impl AttemptRate {
    /// Counts attempts, and returns the recent number per second without them.
    fn count(&mut self, attempt_count: usize) -> usize {
        let second = ClockReading::now().since_boot_ms / 1_000;
        if second != self.second {
            let in_previous_second = if second == self.second + 1 { self.in_this_second } else { 0 };
            *self = AttemptRate { second, in_this_second: 0, in_previous_second };
        }

        let rate = self.in_this_second.max(self.in_previous_second);
        self.in_this_second += attempt_count;
        rate
    }
}

impl Delegates {
    pub(super) fn new(membership: SharedMembership) -> Delegates {
        Delegates { membership, state: Mutex::default() }
    }

    /// Returns the next voter that can be asked, who may be the leader.
    pub(super) fn next_voter(&self, can_ask: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let voters =
            Vec::from_iter(self.membership.get().all_voters().into_iter().filter(|&node| can_ask(node)));
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.turn = (state.turn + 1).checked_rem(voters.len())?;
        Some(voters[state.turn])
    }

    /// Returns the voter whose turn it is, or `None` if the attempts should go to the leader.
    fn next(
        &self,
        attempt_count: usize,
        can_ask: impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, OwnedSemaphorePermit)> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.rate.count(attempt_count) < SPREAD_RATE_MIN && !ignores_load() {
            return None;
        }

        // In the leader's turn, or that of a follower that cannot be asked, the attempts are forwarded. Skipping the
        // turn would double the next follower's load.
        let voters = self.membership.get().all_voters();
        state.turn = (state.turn + 1).checked_rem(voters.len())?;
        let node = *voters.iter().nth(state.turn).filter(|&&node| can_ask(node))?;

        let new_limit = || Arc::new(Semaphore::new(CALLS_PER_FOLLOWER_MAX));
        let limit = state.call_limits.entry(node).or_insert_with(new_limit);
        Some((node, Arc::clone(limit).try_acquire_owned().ok()?))
    }
}

impl Refuser {
    /// Lets a follower run a round for `requests`, which must all be addressed to `leader`.
    pub(super) async fn delegate_round<T: AsRef<LeaderRequest>>(
        &self,
        leader: LeaderTerm,
        requests: Vec<T>,
    ) -> RoundResult<T> {
        let can_ask = |node| node != leader.node && !self.is_paused(node);
        let Some((follower, _permit)) = self.delegates.next(requests.len(), can_ask) else {
            return RoundResult::none_refused(requests);
        };

        let body = codec::encode(&requests.iter().map(T::as_ref).collect::<Vec<&LeaderRequest>>());
        let refusals = self.call::<DelegatedRoundCall>(follower, body.into()).await.unwrap_or_default();
        let is_declined = refusals.iter().all(Option::is_none);
        if is_declined {
            self.pause(follower, PAUSE_AFTER_DECLINE);
        }
        RoundResult { requests, refusals, is_declined }
    }

    /// Handles [`DelegatedRoundCall`] on the node with the id `node`.
    pub(crate) async fn handle_delegated_round(
        &self,
        node: NodeId,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let requests = DelegatedRoundCall::request(body)?;
        let refusals = match requests.first().map(|request| request.leader_term) {
            Some(leader) if leader.node != node => self.run_round(leader, requests, None).await.refusals,
            _ => Vec::new(),
        };
        DelegatedRoundCall::respond(&refusals)
    }
}
