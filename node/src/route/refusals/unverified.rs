//! Refuses attempts whose buyers have not been verified. They take only the short path, which executes nothing. A node
//! without a replica sends them to that of a voter.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::{AttemptKey, Command, Feature, KeyedAttempt, ProductId, ShardId, UnverifiedResult};
use futures_util::future::join_all;
use raft::peer::PeerRefusal;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::base::peer_call::{Call, call};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::refusals::candidates::{Candidates, HashedAttempts};
use crate::replica::shard::request::LeaderTerm;
use crate::route::ShardRouter;
use crate::route::attempts::with_hash;
use crate::route::forward::wait_for_new_leader;
use crate::route::send::ShardRoute;

/// How long a replica works on another node's attempts. It is shorter than the timeout of the call.
const REMOTE_TIMEOUT: Duration = Duration::from_millis(500);

// Asks a replica about attempts, each with its idempotency key.
call!(pub(crate) UnverifiedCall = 72: Vec<(Command, String)> => Vec<UnverifiedResult>);

impl ShardRouter {
    /// Returns whether the product's group has neither a queue nor a draw. Only a node with a replica knows that.
    pub fn is_open_to_all(&self, shard: ShardId, product: &ProductId) -> Option<bool> {
        self.short_path(shard).is_open_to_all(product)
    }

    pub fn knows_leader(&self, shard: ShardId) -> bool {
        self.route(shard).leader.borrow().is_some()
    }

    /// Tries only the short path. Unless the attempt is refused, it may still be sent with its original date.
    pub async fn refuse_unverified(
        &self,
        shard: ShardId,
        attempt: KeyedAttempt,
        deadline: Instant,
    ) -> UnverifiedResult {
        let route = self.route(shard);
        let mut now = ClockReading::now();
        let target = match route.cached_target(now) {
            Some(target) => Some(target),
            None => Box::pin(route.wait_for_target(deadline)).await,
        };
        let Some(mut leader) = target.map(|it| it.leader) else { return UnverifiedResult::Undecided };
        let attempts: HashedAttempts = Arc::new([with_hash(attempt, leader.idempotency_hash_secret)]);

        loop {
            let result = self.ask_short_path(shard, Arc::clone(&attempts), now, deadline).await;
            if let UnverifiedResult::Refused(refusal) = &result {
                self.refusal_counts.count([(&attempts[0].attempt.command, refusal)]);
            }
            if result != UnverifiedResult::Undecided {
                return result;
            }

            // Try again after an election. The signatures of all who waited for it would otherwise prolong the outage.
            match Box::pin(route.wait_for_target(deadline)).await {
                Some(next) if next.leader.leader_term != leader.leader_term => leader = next.leader,
                _ => return result,
            }
            now = ClockReading::now();
        }
    }

    async fn ask_short_path(
        &self,
        shard: ShardId,
        attempts: HashedAttempts,
        now: ClockReading,
        deadline: Instant,
    ) -> UnverifiedResult {
        match self.short_path(shard).refuse(attempts, now, deadline, true).await.map(SmallVec::into_inner) {
            Ok(Ok([Some(refusal)])) => UnverifiedResult::Refused(refusal),
            Ok(_) => UnverifiedResult::NotRefused,
            Err(_) => UnverifiedResult::Undecided,
        }
    }

    /// Handles [`UnverifiedCall`].
    pub(crate) async fn handle_unverified_call(
        &self,
        shard: ShardId,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let attempts = UnverifiedCall::request(body)?;
        let deadline = Instant::now() + REMOTE_TIMEOUT;
        let target = self.route(shard).wait_for_target(deadline).await;
        let secret = target.ok_or(PeerRefusal::Abandoned)?.leader.idempotency_hash_secret;

        let now = ClockReading::now();
        let results = attempts.into_iter().map(async |(command, key)| {
            // The sender does not know the group's mode, and a forger must learn nothing of a sale behind a queue.
            let product = command.reservation_attempt().map(|attempt| &attempt.reserve.product);
            if product.and_then(|product| self.is_open_to_all(shard, product)) != Some(true) {
                return UnverifiedResult::Undecided;
            }
            let attempt = with_hash(KeyedAttempt { command, key: AttemptKey(key.into()) }, secret);
            self.ask_short_path(shard, Arc::new([attempt]), now, deadline).await
        });
        UnverifiedCall::respond(&join_all(results).await)
    }
}

/// Decides the `requests` of a node without a replica.
pub(super) async fn ask_replica(
    route: Arc<ShardRoute>,
    leader_term: LeaderTerm,
    mut requests: Vec<Candidates>,
) {
    // The others were queued just before the replica left this node.
    requests.retain(|request| request.is_unverified);
    let refuser = &route.forwarder.refuser;
    let voter = refuser.delegates.next_voter(|node| !refuser.is_paused(node));
    let has_call = Feature::RemoteRefusals.is_in(route.stats.active_state_machine_version());
    let Some(voter) = voter.filter(|_| has_call) else { return };

    let attempts = requests.iter().map(|request| {
        debug_assert_eq!(request.attempts.len(), 1, "only single attempts are left unverified");
        let KeyedAttempt { command, key } = &request.attempts[0].attempt;
        (command.clone(), key.0.to_string())
    });
    let body = UnverifiedCall::body(&attempts.collect());

    let mut leader = route.leader.clone();
    let results = tokio::select! {
        biased;
        results = refuser.call::<UnverifiedCall>(voter, body) => results.unwrap_or_default(),
        () = wait_for_new_leader(&mut leader, leader_term.node) => return,
    };

    for (request, result) in requests.into_iter().zip(results) {
        let refusal = match result {
            UnverifiedResult::Refused(refusal) => Some(refusal),
            UnverifiedResult::NotRefused => None,
            UnverifiedResult::Undecided => continue,
        };
        drop(request.reply.send(SmallVec::from([refusal])));
    }
}
