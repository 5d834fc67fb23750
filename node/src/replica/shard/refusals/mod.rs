//! Makes a refusal safe to send without a log entry. `ARCHITECTURE.md` draws the six ways of refusing an attempt,
//! and ADR 5, 44 and 45 have the argument.
//!
//! Each way meets the same four conditions:
//!
//! 1. **The leader's applied state refuses the attempt**, and that state has no overdue expiry or opening that
//!    could change the answer.
//! 2. **No copy of the attempt was or may be granted.** Its key is neither stored nor in flight.
//! 3. **The key is fenced** in the same step, so that no delayed copy is granted later ([`super::duplicates`]).
//! 4. **A quorum confirms the leader** after the attempt arrived. A deposed leader could otherwise say "sold out"
//!    after its successor has restocked.
//!
//! A follower with the leader's applied index has the same state, so its checks of that state count as the leader's.
//!
//! | Way | Conditions 1 to 3 | Condition 4 |
//! |---|---|---|
//! | Admission, and parked requests | [`super::leader`], with [`RefusalGuard::fence_and_reply`] | [`RefusalGuard::reply_when_confirmed`] |
//! | The leader's short path | [`RefusalContext::refuse_candidates`] | The same, once for all candidates |
//! | The three kinds of round | [`RefusalContext::confirm_round`] | `handle_round_call`, before conditions 1 to 3 are checked |
//!
//! [`crate::route::refusals`] is the side of the node that received the attempt.

pub mod candidates;
pub mod leadership_check;
pub mod round;
mod unconfirmed_replies;

use std::time::Duration;

use engine::{IdempotencyFingerprint, Refusal, Shard, UnixMillis};

use self::round::{LastRounds, Obstacle};
use self::unconfirmed_replies::{PendingReply, UnconfirmedReplies};
use super::clock::ClockReading;
use super::duplicates::inflight_keys::{InflightKeys, Waiter, Waiters};
use super::duplicates::key_fence::IdempotencyKeyFence;
use super::message::{CoreContext, ShardAction};
use super::request::{LeaderReply, LeaderTerm, NotExecutedReason};

/// The part of a leader's state through which every refusal and read passes.
pub(super) struct RefusalGuard<R> {
    pub(super) key_fence: IdempotencyKeyFence,
    /// Whether a quorum confirmed this node as leader after the requests that are being admitted were made. It is
    /// set only during their admission, because it says nothing about other requests.
    pub(super) is_leadership_confirmed: bool,
    unconfirmed_replies: UnconfirmedReplies<R>,
    /// The result of the last [`RefusalGuard::check_overdue_timers`].
    has_overdue_timers: bool,
    /// The time of this leader's first decision.
    first_decided_at: Option<UnixMillis>,
    last_rounds: LastRounds,
}

/// What a leader needs to refuse attempts that do not go through admission. It borrows the leader's state, so nothing
/// can be admitted or applied between checking a key and fencing it.
pub(super) struct RefusalContext<'a, R> {
    engine: &'a Shard,
    now: UnixMillis,
    inflight_keys: &'a InflightKeys<R>,
    key_fence: &'a mut IdempotencyKeyFence,
    last_rounds: &'a mut LastRounds,
}

impl<R> RefusalGuard<R> {
    pub(super) fn new() -> RefusalGuard<R> {
        RefusalGuard {
            key_fence: IdempotencyKeyFence::default(),
            is_leadership_confirmed: false,
            unconfirmed_replies: UnconfirmedReplies::default(),
            has_overdue_timers: false,
            first_decided_at: None,
            last_rounds: LastRounds::default(),
        }
    }

    /// `inflight_keys` must have the key of every attempt that may yet be granted.
    pub(super) fn context<'a>(
        &'a mut self,
        engine: &'a Shard,
        now: UnixMillis,
        inflight_keys: &'a InflightKeys<R>,
    ) -> RefusalContext<'a, R> {
        debug_assert!(!self.has_overdue_timers, "units that are about to be free are not refused");
        RefusalContext {
            engine,
            now,
            inflight_keys,
            key_fence: &mut self.key_fence,
            last_rounds: &mut self.last_rounds,
        }
    }

    /// Returns whether timers are due but have yet to fire, and remembers that for the decisions that
    /// follow. Call it whenever the state may have changed.
    pub(super) fn check_overdue_timers(&mut self, engine: &Shard, now: Option<UnixMillis>) -> bool {
        // After an outage, the state's own time is still that of the last batch before it. Holds that ran out
        // and sales that opened meanwhile are overdue already, before this leader's first batch shows it.
        self.first_decided_at = self.first_decided_at.or(now);
        let time = self.first_decided_at.map_or(engine.now(), |first| first.max(engine.now()));

        self.has_overdue_timers = if time > engine.now() {
            engine.next_deadline().is_some_and(|deadline| deadline <= time)
        } else {
            engine.has_holds_due_by(time)
        };
        self.has_overdue_timers
    }

    pub(super) fn has_overdue_timers(&self) -> bool {
        self.has_overdue_timers
    }

    /// Returns whether an overdue timer may have caused `reply`. The request's node must then send it again.
    fn awaits_timer(&self, reply: &LeaderReply) -> bool {
        let may_be_lifted = |refusal: &Refusal| {
            let cause = if let Refusal::Line(line) = refusal { &line.refusal } else { refusal };
            cause.depends_on_holds() || matches!(cause, Refusal::SaleNotStarted { .. })
        };
        self.has_overdue_timers && matches!(reply, LeaderReply::Refused(refusal) if may_be_lifted(refusal))
    }

    /// Records `key` as refused, so that requests with this key that were sent before `now` are rejected too.
    /// Sends `reply` to `waiters` once leadership is confirmed.
    pub(super) fn fence_and_reply(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        now: Option<UnixMillis>,
        key: Option<&IdempotencyFingerprint>,
        waiters: Waiters<R>,
        reply: &LeaderReply,
    ) {
        // A request that awaits a timer is sent again with its original time, so the fence would reject it.
        if let (Some(key), Some(now)) = (key, now)
            && !self.awaits_timer(reply)
        {
            self.key_fence.record_refusal(key.scope_hash, now);
        }

        for waiter in waiters {
            self.reply_when_confirmed(ctx, waiter, reply.clone());
        }
    }

    /// Sends `reply` once a quorum has confirmed that this node still leads, which it may have done already.
    pub(super) fn reply_when_confirmed(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        waiter: Waiter<R>,
        reply: LeaderReply,
    ) {
        if self.awaits_timer(&reply) {
            return ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Expired));
        }

        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::NoLeadershipCheck) {
            return ctx.reply(waiter.reply_to, reply);
        }
        if self.is_leadership_confirmed {
            return ctx.reply(waiter.reply_to, reply);
        }

        if self.unconfirmed_replies.is_full() {
            return ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Overloaded));
        }
        self.unconfirmed_replies.push(PendingReply { waiter, reply });
    }

    pub(super) fn has_unconfirmed_replies(&self) -> bool {
        !self.unconfirmed_replies.is_empty()
    }

    /// Starts a leadership check if replies are waiting for one.
    pub(super) fn start_check(&mut self, ctx: &mut CoreContext<'_, R>, leader_term: LeaderTerm) {
        debug_assert!(!self.is_leadership_confirmed, "a confirmation ends with the requests that brought it");
        if let Some(check_number) = self.unconfirmed_replies.start_check() {
            ctx.actions.push(ShardAction::CheckLeadership { check_number, leader_term });
        }
    }

    /// Sends the replies that waited for the check, if it succeeded.
    pub(super) fn finish_check(&mut self, ctx: &mut CoreContext<'_, R>, check_number: u64, is_leader: bool) {
        for pending in self.unconfirmed_replies.finish_check(check_number, is_leader) {
            ctx.reply(pending.waiter.reply_to, pending.reply);
        }
    }

    pub(super) fn time_out_replies(&mut self, ctx: &mut CoreContext<'_, R>, now: UnixMillis) {
        for pending in self.unconfirmed_replies.take_expired(now) {
            ctx.reply(pending.waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Expired));
        }
    }

    /// Discards the unconfirmed replies, because the next leader may already have contradicted them.
    pub(super) fn step_down(&mut self, ctx: &mut CoreContext<'_, R>) {
        for pending in self.unconfirmed_replies.drain() {
            ctx.reply(pending.waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
        }
    }

    /// See [`ShardCore::take_own_delay`](super::core::ShardCore::take_own_delay).
    pub(super) fn take_own_delay(&mut self, reading: ClockReading, removed: &[Obstacle]) -> Option<Duration> {
        self.last_rounds.take_own_delay(reading, removed)
    }
}
