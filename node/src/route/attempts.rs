//! Routes attempts. Those that will probably be refused try the short path first. The others, and whatever
//! it does not refuse, get their ids and take the full path to the leader.

use std::sync::Arc;

use engine::{AttemptKey, CommandResult, KeyScope, KeyedAttempt, ShardId, SubmitError};
use futures_util::future::{BoxFuture, join};
use smallvec::SmallVec;
use tokio::time::{Instant, timeout_at};

use super::router::ShardRouter;
use super::send::{EarlierSends, Receipt, SendTimes};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::refusals::candidates::{HashedAttempt, HashedAttempts};
use crate::replica::shard::request::{ShardOp, ShardSecret};

type AttemptResult = Result<CommandResult, SubmitError>;

/// What the attempts of one request have in common.
#[derive(Clone, Copy)]
pub struct AttemptOptions {
    pub shard: ShardId,
    /// As for [`ShardRouter::request_without_timeout`].
    pub date_us: Option<u64>,
    /// When the request had been read whole, in the same clock, if it has waited since.
    pub read_at_us: Option<u64>,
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
        let receipt = self.receipt(now, options.date_us, options.read_at_us);
        let short_path = self.short_path(options.shard);
        let Some(secret) = short_path.secret_if_refused(&attempt, now) else {
            return self.send_attempt(attempt, options, SendTimes { receipt, now });
        };

        let attempts: HashedAttempts = Arc::new([with_hash(attempt, secret)]);
        let refusals = short_path.refuse(Arc::clone(&attempts), now, options.deadline, false);
        Box::pin(async move {
            let attempt = &attempts[0].attempt;
            let Ok(Ok([Some(refusal)])) = refusals.await.map(SmallVec::into_inner) else {
                // The attempt keeps its time of arrival. Its retry may have been refused while it was on the short path.
                let times = SendTimes { receipt, now: ClockReading::now() };
                return self.send_attempt(attempt.clone(), options, times).await;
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
        let receipt = self.receipt(now, options.date_us, options.read_at_us);
        let Some((is_candidate, secret)) = self.short_path(options.shard).find_candidates(&attempts, now)
        else {
            return Box::pin(self.send_attempts(attempts, options, receipt));
        };
        if !is_candidate.contains(&false) {
            return Box::pin(self.send_attempts_by_short_path(attempts, secret, options, receipt));
        }

        // Both paths run at once, so that a buyer who can win does not wait for the crowd's round.
        let mut flags = is_candidate.iter();
        let (candidates, others) = attempts.into_iter().partition(|_| flags.next() == Some(&true));
        Box::pin(async move {
            let short = self.send_attempts_by_short_path(candidates, secret, options, receipt);
            let (short, full) = join(short, self.send_attempts(others, options, receipt)).await;
            let mut short = short.into_iter();
            let mut full = full.into_iter();
            is_candidate
                .into_iter()
                .filter_map(|is_short| if is_short { short.next() } else { full.next() })
                .collect()
        })
    }

    /// Tries the short path, and sends the attempts that it does not refuse on the full path.
    async fn send_attempts_by_short_path(
        &self,
        attempts: Vec<KeyedAttempt>,
        secret: ShardSecret,
        options: AttemptOptions,
        receipt: Receipt,
    ) -> Vec<AttemptResult> {
        let now = ClockReading::now();
        let attempts: HashedAttempts = attempts.into_iter().map(|it| with_hash(it, secret)).collect();
        let short_path = self.short_path(options.shard);
        let refusals = short_path.refuse(Arc::clone(&attempts), now, options.deadline, false);
        let mut refusals = match timeout_at(options.deadline, refusals).await {
            Ok(Ok(refusals)) => refusals.into_vec(),
            _ => Vec::new(),
        };
        refusals.resize(attempts.len(), None);

        let decided = || attempts.iter().map(|hashed| &hashed.attempt).zip(&refusals);
        self.refusal_counts
            .count(decided().filter_map(|(attempt, refusal)| Some((&attempt.command, refusal.as_ref()?))));

        let rest =
            decided().filter(|(_, refusal)| refusal.is_none()).map(|(attempt, _)| attempt.clone()).collect();
        let mut sent = self.send_attempts(rest, options, receipt).await.into_iter();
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
        times: SendTimes,
    ) -> BoxFuture<'_, AttemptResult> {
        (options.assign_ids)(options.shard, std::slice::from_mut(&mut attempt));
        Box::pin(self.send_with_retries(
            options.shard,
            into_op(attempt),
            times,
            EarlierSends::NoEffect,
            options.deadline,
        ))
    }

    async fn send_attempts(
        &self,
        mut attempts: Vec<KeyedAttempt>,
        options: AttemptOptions,
        receipt: Receipt,
    ) -> Vec<AttemptResult> {
        if attempts.is_empty() {
            return Vec::new();
        }
        (options.assign_ids)(options.shard, &mut attempts);
        let ops = attempts.into_iter().map(into_op).collect();
        self.request_all(ops, options, receipt).await
    }
}

#[inline(always)]
pub(super) fn with_hash(attempt: KeyedAttempt, secret: ShardSecret) -> HashedAttempt {
    let scope_hash = attempt.key.scope_hash(&secret.0, &attempt.command);
    HashedAttempt { attempt, scope_hash }
}

fn into_op(KeyedAttempt { command, key }: KeyedAttempt) -> ShardOp<AttemptKey> {
    ShardOp::Command(command, Some(key))
}
