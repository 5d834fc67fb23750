//! Routes attempts. Those that will probably be refused try the short path first. The others, and whatever
//! it does not refuse, get their ids and take the full path to the leader.

use std::sync::Arc;

use engine::{AttemptKey, CommandResult, KeyScope, KeyedAttempt, ShardId, SubmitError};
use futures_util::future::{BoxFuture, join};
use smallvec::SmallVec;
use tokio::time::{Instant, timeout_at};

use super::router::ShardRouter;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::refusals::candidates::HashedAttempts;
use crate::replica::shard::request::{ShardOp, ShardSecret};

type AttemptResult = Result<CommandResult, SubmitError>;

/// What the attempts of one request have in common.
#[derive(Clone, Copy)]
pub struct AttemptOptions {
    pub shard: ShardId,
    /// As for [`ShardRouter::request_without_timeout`].
    pub date_us: Option<u64>,
    pub deadline: Instant,
    /// Whether a [`Grant`](engine::view::Grant) may take the place of a reservation.
    pub is_minimal: bool,
    /// Gives attempts their reservation and order ids, when they take the full path.
    pub assign_ids: fn(ShardId, &mut [KeyedAttempt]),
}

impl ShardRouter {
    /// Like [`ShardRouter::request_without_timeout`], for an attempt.
    pub fn attempt(&self, attempt: KeyedAttempt, options: AttemptOptions) -> BoxFuture<'_, AttemptResult> {
        let now = ClockReading::now();
        let arrived_at = self.earliest_arrival(now, options.date_us);
        let short_path = self.short_path(options.shard);
        let Some(secret) = short_path.secret_if_refused(&attempt, now) else {
            return self.send_attempt(attempt, options, (arrived_at, now));
        };
        let scope_hash = attempt.key.scope_hash(&secret.0, &attempt.command);
        let attempts: HashedAttempts = Arc::new([(attempt, scope_hash)]);
        let refusals = short_path.refuse(Arc::clone(&attempts), now, options.deadline);
        Box::pin(async move {
            let (attempt, _) = &attempts[0];
            let Ok(Ok([Some(refusal)])) = refusals.await.map(SmallVec::into_inner) else {
                return self.send_attempt(attempt.clone(), options, (arrived_at, ClockReading::now())).await;
            };
            self.refusal_counts.count([(&attempt.command, &refusal)]);
            Ok(CommandResult::Refused(refusal))
        })
    }

    /// Like [`ShardRouter::request`] for many attempts, whose results are returned in order.
    pub fn attempt_all(
        &self,
        attempts: Vec<KeyedAttempt>,
        options: AttemptOptions,
    ) -> BoxFuture<'_, Vec<AttemptResult>> {
        let now = ClockReading::now();
        let arrived_at = self.earliest_arrival(now, options.date_us);
        let Some((is_candidate, secret)) = self.short_path(options.shard).find_candidates(&attempts, now)
        else {
            return Box::pin(self.send_attempts(attempts, options, arrived_at));
        };
        if !is_candidate.contains(&false) {
            return Box::pin(self.refuse_or_send(attempts, secret, options, arrived_at));
        }
        let mut flags = is_candidate.iter();
        let (candidates, others) = attempts.into_iter().partition(|_| flags.next() == Some(&true));
        Box::pin(async move {
            let short = self.refuse_or_send(candidates, secret, options, arrived_at);
            let (short, full) = join(short, self.send_attempts(others, options, arrived_at)).await;
            let mut short = short.into_iter();
            let mut full = full.into_iter();
            is_candidate
                .into_iter()
                .filter_map(|is_short| if is_short { short.next() } else { full.next() })
                .collect()
        })
    }

    async fn refuse_or_send(
        &self,
        attempts: Vec<KeyedAttempt>,
        secret: ShardSecret,
        options: AttemptOptions,
        arrived_at: ClockReading,
    ) -> Vec<AttemptResult> {
        let now = ClockReading::now();
        let attempts: HashedAttempts = attempts.into_iter().map(|it| with_hash(it, secret)).collect();
        let short_path = self.short_path(options.shard);
        let refusals = short_path.refuse(Arc::clone(&attempts), now, options.deadline);
        let mut refusals = match timeout_at(options.deadline, refusals).await {
            Ok(Ok(refusals)) => refusals.into_vec(),
            _ => Vec::new(),
        };
        refusals.resize(attempts.len(), None);

        let decided = || attempts.iter().zip(&refusals);
        self.refusal_counts
            .count(decided().filter_map(|((it, _), refusal)| Some((&it.command, refusal.as_ref()?))));
        let rest =
            decided().filter(|(_, refusal)| refusal.is_none()).map(|((it, _), _)| it.clone()).collect();
        let mut sent = self.send_attempts(rest, options, arrived_at).await.into_iter();
        let result = |refusal| match refusal {
            Some(refusal) => Ok(CommandResult::Refused(refusal)),
            None => sent.next().expect("each sent attempt has a result"),
        };
        refusals.into_iter().map(result).collect()
    }

    fn send_attempt(
        &self,
        mut attempt: KeyedAttempt,
        options: AttemptOptions,
        times: (ClockReading, ClockReading),
    ) -> BoxFuture<'_, AttemptResult> {
        (options.assign_ids)(options.shard, std::slice::from_mut(&mut attempt));
        Box::pin(self.send_with_retries(options.shard, into_op(attempt), times, false, options.deadline))
    }

    async fn send_attempts(
        &self,
        mut attempts: Vec<KeyedAttempt>,
        options: AttemptOptions,
        arrived_at: ClockReading,
    ) -> Vec<AttemptResult> {
        if attempts.is_empty() {
            return Vec::new();
        }
        (options.assign_ids)(options.shard, &mut attempts);
        let ops = attempts.into_iter().map(into_op).collect();
        self.request_all(ops, options, arrived_at).await
    }
}

#[inline(always)]
fn with_hash(attempt: KeyedAttempt, secret: ShardSecret) -> (KeyedAttempt, [u8; 16]) {
    let scope_hash = attempt.key.scope_hash(&secret.0, &attempt.command);
    (attempt, scope_hash)
}

fn into_op(KeyedAttempt { command, key }: KeyedAttempt) -> ShardOp<AttemptKey> {
    ShardOp::Command(command, Some(key))
}
