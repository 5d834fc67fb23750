//! Volatile state of a shard's leader, dropped when its term ends.

pub(crate) mod admission;
mod batch_completion;
pub(super) mod inflight_batches;
pub mod info;
mod parked_request_retry;
mod parked_requests;
pub mod payment_admission;
pub(crate) mod proposer;
mod stock_claims;
pub(super) mod stock_lane_shortage;

use std::sync::Arc;

use engine::{Batch, DurationMillis, IdempotencyFingerprint, Proposal, Refusal, Shard, UnixMillis, limits};

use self::inflight_batches::{CommandQueue, InflightBatches, PendingProposal, ProposalMeta};
use self::parked_requests::ParkedRequests;
use self::payment_admission::SharedPaymentAdmission;
use self::stock_claims::PendingClaims;
use super::clock::{ClockReading, LogClock, NodeClockReport};
use super::duplicates::inflight_keys::{InflightKeys, Waiter, Waiters};
use super::duplicates::key_fence::IdempotencyKeyFence;
use super::message::{CoreContext, ShardAction};
use super::refusals::round::LastRounds;
use super::refusals::unconfirmed_replies::{PendingReply, UnconfirmedReplies};
use super::request::{LeaderReply, LeaderTerm, NotExecutedReason};
use crate::base::log_entry::{self, BatchWithNonce};
use crate::replica::shard::leader::admission::MemoryAllowance;

/// State of one leader term.
pub(super) struct LeaderState<R> {
    pub(super) leader_term: LeaderTerm,
    /// Whether this term's first log entry is applied. Until then the shard's state may be stale.
    pub(super) is_ready: bool,
    /// The clock that timestamps each batch of commands. It is `None` until it is anchored (given its start
    /// time). Anchoring needs the clock readings of a quorum.
    pub(super) clock: Option<LogClock>,
    /// Difference between the earliest and latest wall clock of the nodes, when their clocks were last read.
    pub(super) clock_spread: DurationMillis,
    /// The clock readings of a quorum, and when they were received. Anchoring also needs the timestamp of the
    /// newest log entry, which is known only once `is_ready` is set. The readings wait here until then.
    pending_node_times: Option<(ClockReading, Vec<NodeClockReport>)>,
    /// Commands waiting for the next batch.
    pub(super) queued_commands: CommandQueue<R>,
    pub(super) inflight_batches: InflightBatches<R>,
    /// Requests that are held back (parked) until it is known whether there is stock for them.
    pub(super) parked_requests: ParkedRequests<R>,
    /// Units of stock that are set aside (claimed) for commands that have not committed yet.
    pub(super) stock_claims: PendingClaims,
    pub(super) inflight_keys: InflightKeys<R>,
    pub(super) unconfirmed_replies: UnconfirmedReplies<R>,
    /// Remembers refused idempotency keys, so that a delayed duplicate of a refused request is rejected too.
    pub(super) refused_key_fence: IdempotencyKeyFence,
    pub(super) last_rounds: LastRounds,
    /// Set once a batch's outcome is unknown. It may yet grant attempts that the leader no longer tracks.
    pub(super) has_untracked_batch: bool,
    pub(super) payment_admission: SharedPaymentAdmission,
    /// Arrival time of the requests that are being processed now, as [`ClockReading::since_boot_us`].
    pub(super) current_arrived_at_us: u64,
    /// Whether a quorum confirmed this node as leader after the requests being processed were made.
    pub(super) is_leadership_confirmed: bool,
    /// [`Shard::has_overdue_holds`] in the state that decides the requests being processed.
    pub(super) has_overdue_holds: bool,
    /// The time of this leader's first decision.
    first_decided_at: Option<UnixMillis>,
    /// Whether the next [`LeaderState::flush`] proposes a batch even without commands. The batch's timestamp
    /// advances the shard's replicated time.
    pub(super) should_advance_time: bool,
    pub(super) memory_allowance: MemoryAllowance,
    /// Set when Raft fails to commit a batch, which suggests that this node is no longer the leader. Suspends
    /// proposing until the next timer tick, to avoid a tight loop of failures.
    pub(super) is_backing_off: bool,
    batch_weight_max: usize,
}

impl<R> LeaderState<R> {
    /// Creates the state for a new term. The term's first batch is identified by `first_nonce`.
    /// `batch_weight_max` limits a batch's size, measured as the sum of its [`log_entry::command_weight`]s.
    pub(super) fn new(
        leader_term: LeaderTerm,
        is_ready: bool,
        first_nonce: u64,
        next_parked_sequence: u64,
        batch_weight_max: usize,
        payment_admission: SharedPaymentAdmission,
    ) -> LeaderState<R> {
        LeaderState {
            leader_term,
            is_ready,
            clock: None,
            clock_spread: DurationMillis(0),
            pending_node_times: None,
            queued_commands: CommandQueue::new(),
            inflight_batches: InflightBatches::new(first_nonce),
            parked_requests: ParkedRequests::new(next_parked_sequence),
            stock_claims: PendingClaims::default(),
            inflight_keys: InflightKeys::default(),
            unconfirmed_replies: UnconfirmedReplies::default(),
            refused_key_fence: IdempotencyKeyFence::default(),
            last_rounds: LastRounds::default(),
            has_untracked_batch: false,
            payment_admission,
            current_arrived_at_us: 0,
            is_leadership_confirmed: false,
            has_overdue_holds: false,
            first_decided_at: None,
            should_advance_time: false,
            memory_allowance: MemoryAllowance::new(u64::MAX),
            is_backing_off: false,
            batch_weight_max,
        }
    }

    /// Resumes proposing after Raft failed to commit a batch.
    pub(super) fn end_backoff(&mut self) {
        self.is_backing_off = false;
    }

    /// Returns whether any work is pending, or the clock is not anchored yet.
    pub(super) fn needs_fast_ticks(&self, reading: ClockReading) -> bool {
        let is_idle = !self.is_backing_off
            && self.inflight_batches.is_empty()
            && self.backlog_len() == 0
            && self.unconfirmed_replies.is_empty();
        !is_idle || self.now(reading).is_none()
    }

    /// Returns the number of queued or parked commands.
    pub(super) fn backlog_len(&self) -> usize {
        self.queued_commands.proposals().len() + self.parked_requests.len()
    }

    /// Returns the time on `clock`, or `None` until the leader is ready and the clock is anchored.
    pub(super) fn now(&self, reading: ClockReading) -> Option<UnixMillis> {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::WallClock) {
            return self.is_ready.then_some(UnixMillis(reading.wall_ms));
        }
        if self.is_ready { self.clock.as_ref().map(|clock| clock.now(reading)) } else { None }
    }

    /// Corrects or anchors the clock with the nodes' clock readings. `times` is empty if no quorum responded.
    /// If the clock was already anchored, returns the difference between the earliest and latest wall clock.
    pub(super) fn on_node_times(
        &mut self,
        reading: ClockReading,
        last_entry_time: UnixMillis,
        times: Vec<NodeClockReport>,
    ) -> Option<DurationMillis> {
        if let Some(clock) = &mut self.clock {
            return Some(clock.slew_toward_median(reading, &times));
        }
        if !times.is_empty() {
            self.pending_node_times = Some((reading, times));
            self.try_anchor_clock(reading, last_entry_time);
        }
        None
    }

    /// Anchors the clock if the leader is ready and a quorum's clock readings have arrived.
    pub(super) fn try_anchor_clock(&mut self, reading: ClockReading, last_entry_time: UnixMillis) {
        let Some((received_at, times)) = self.pending_node_times.take_if(|_| self.is_ready) else { return };
        let elapsed = DurationMillis(reading.since_boot_ms.saturating_sub(received_at.since_boot_ms));
        let times: Vec<NodeClockReport> = times.into_iter().map(|time| time.after(elapsed)).collect();
        let clock = LogClock::from_quorum_times(reading, last_entry_time, &times);
        self.refused_key_fence.start_term(clock.now(reading));
        self.clock = Some(clock);
    }

    /// Sends `reply` once a quorum has confirmed that this node still leads. If `is_leadership_confirmed` is
    /// set, sends it immediately.
    pub(super) fn reply_when_confirmed(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        waiter: Waiter<R>,
        reply: LeaderReply,
    ) {
        if self.awaits_expiry(&reply) {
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

    /// Updates and returns `has_overdue_holds`. After an outage, holds are overdue before the first batch shows it.
    pub(super) fn check_overdue_holds(&mut self, engine: &Shard, reading: ClockReading) -> bool {
        self.first_decided_at = self.first_decided_at.or_else(|| self.now(reading));
        let time = self.first_decided_at.map_or(engine.now(), |first| first.max(engine.now()));
        self.has_overdue_holds = engine.has_holds_due_by(time);
        self.has_overdue_holds
    }

    /// Returns whether an overdue hold may have caused `reply`. The request's node must then send it again.
    fn awaits_expiry(&self, reply: &LeaderReply) -> bool {
        self.has_overdue_holds && matches!(reply, LeaderReply::Refused(refusal) if refusal.depends_on_holds())
    }

    /// Calls [`LeaderState::fence_and_reply`] with `refusal` as the reply.
    pub(super) fn refuse(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        key: Option<&IdempotencyFingerprint>,
        waiters: Waiters<R>,
        refusal: &Refusal,
    ) {
        self.fence_and_reply(ctx, key, waiters, &LeaderReply::Refused(refusal.clone()));
    }

    /// Records `key` as refused, so that requests with this key that were sent before now are rejected too.
    /// Sends `reply` to `waiters` once leadership is confirmed.
    pub(super) fn fence_and_reply(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        key: Option<&IdempotencyFingerprint>,
        waiters: Waiters<R>,
        reply: &LeaderReply,
    ) {
        if let (Some(key), Some(now)) = (key, self.now(ctx.clock_reading))
            && !self.awaits_expiry(reply)
        {
            self.refused_key_fence.record_refusal(key.scope_hash, now);
        }
        for waiter in waiters {
            self.reply_when_confirmed(ctx, waiter, reply.clone());
        }
    }

    /// Removes and returns the callers that wait for the result of `proposal`.
    #[inline(always)]
    pub(super) fn take_waiters(&mut self, proposal: &Proposal, meta: ProposalMeta<R>) -> Waiters<R> {
        match &proposal.key_fingerprint {
            Some(key) => self.inflight_keys.remove(key),
            None => meta.waiter.into_iter().collect(),
        }
    }

    /// Queues `proposal` for the next batch, and sets aside the units of its claim.
    #[inline(always)]
    pub(super) fn enqueue(&mut self, proposal: Proposal, meta: ProposalMeta<R>) {
        if let Some(claim) = &meta.claim {
            self.stock_claims.acquire(claim);
        }
        self.memory_allowance.charge(&proposal.command);
        self.queued_commands.push(proposal, meta);
    }

    pub(super) fn release_claim(&mut self, meta: &ProposalMeta<R>) {
        if let Some(claim) = &meta.claim {
            self.stock_claims.release(claim);
        }
    }

    /// Releases the capacity that was reserved for `proposal` in the queue of payment provider calls, if any.
    /// Do not call this if the proposal's outcome is unknown, because the payment may still start. If it
    /// never starts, the capacity leaks, but `payment_admission` bounds such leaks.
    pub(super) fn release_payment_slot(&self, proposal: &Proposal, meta: &ProposalMeta<R>) {
        if let Some(account) = proposal
            .command
            .policy()
            .payment
            .filter(|_| meta.has_payment_slot)
            .map(engine::command_policy::PaymentStart::account)
        {
            self.payment_admission.release(account);
        }
    }

    /// Proposes the queued commands. First asks for stock from other shards if parked requests need it, and
    /// starts a leadership check if replies are waiting for confirmation.
    pub(super) fn flush(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>) {
        self.request_units(engine, ctx);
        if let Some(round) = self.unconfirmed_replies.start_round() {
            ctx.actions.push(ShardAction::CheckLeadership { round, leader_term: self.leader_term });
        }
        let should_advance_time = std::mem::take(&mut self.should_advance_time) || engine.has_overdue_holds();
        if self.is_backing_off {
            return;
        }
        let Some(now) = self.now(ctx.clock_reading) else { return };
        let capped_time = engine.capped_batch_time(now, limits::DUE_TIMERS_MAX);
        if capped_time < now {
            // More timers (such as reservation expiries) are due than one batch may process, so the next
            // batch must have a timestamp before `now`. Commands must not get that outdated timestamp, so
            // catch up with empty batches first.
            if self.inflight_batches.is_empty() {
                self.propose(engine, ctx, capped_time, 0);
            }
            return;
        }
        while !self.queued_commands.proposals().is_empty() && self.inflight_batches.has_capacity() {
            self.propose(engine, ctx, now, self.next_batch_len());
        }
        if should_advance_time && self.inflight_batches.is_empty() {
            self.propose(engine, ctx, now, 0);
        }
    }

    /// Returns how many queued commands fit in one batch, at least one.
    fn next_batch_len(&self) -> usize {
        let mut weight = 0;
        let fitting = self.queued_commands.proposals().iter().take_while(|proposal| {
            weight += log_entry::command_weight(&proposal.command);
            weight <= self.batch_weight_max
        });
        fitting.count().max(1)
    }

    /// Proposes the first `count` queued commands as one batch.
    fn propose(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>, now: UnixMillis, count: usize) {
        let nonce = self.inflight_batches.next_nonce();
        let (proposals, metas) = self.queued_commands.take_first(count);
        let arrival_times: Vec<u64> = metas.iter().map(|meta| meta.arrived_at_us).collect();
        ctx.record_queue_latency(&arrival_times);
        let command_count = proposals.len();
        // Use the state machine version that the shard has activated, because other nodes may not support a
        // newer version.
        let batch = Arc::new(BatchWithNonce {
            nonce,
            batch: Batch { now, state_machine_version: engine.state_machine_version(), proposals },
        });
        let payload = log_entry::to_payload(&batch);
        self.inflight_batches.insert(batch, metas, ctx.clock_reading.since_boot_us);
        ctx.actions.push(ShardAction::Propose {
            nonce,
            leader_term: self.leader_term,
            payload,
            command_count,
        });
    }

    /// Replies to callers whose deadline has passed, and drops expired commands that were not yet proposed.
    pub(super) fn time_out_requests(&mut self, ctx: &mut CoreContext<'_, R>) {
        let Some(now) = self.now(ctx.clock_reading) else { return };
        let mut expired = self.take_queued(|proposal| proposal.not_after < now);
        expired.append(&mut self.parked_requests.take_expired(now));
        ctx.record_queue_latency(
            &expired.iter().map(|pending| pending.meta.arrived_at_us).collect::<Vec<_>>(),
        );
        for pending in expired {
            self.reject(ctx, pending, NotExecutedReason::Expired);
        }
        for pending in self.unconfirmed_replies.take_expired(now) {
            ctx.reply(pending.waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Expired));
        }
        for waiter in self
            .inflight_batches
            .take_expired_waiters(now)
            .into_iter()
            .chain(self.inflight_keys.take_expired(now))
        {
            ctx.reply(waiter.reply_to, LeaderReply::Unknown);
        }
    }

    fn take_queued(&mut self, predicate: impl Fn(&Proposal) -> bool) -> Vec<PendingProposal<R>> {
        if !self.queued_commands.proposals().iter().any(&predicate) {
            return Vec::new();
        }
        let (proposals, metas) = self.queued_commands.take_first(self.queued_commands.proposals().len());
        let mut removed = Vec::new();
        for (proposal, meta) in proposals.into_iter().zip(metas) {
            if predicate(&proposal) {
                self.release_claim(&meta);
                removed.push(PendingProposal { proposal, meta });
            } else {
                self.queued_commands.push(proposal, meta);
            }
        }
        removed
    }

    /// Ends the term. Callers whose commands were already proposed get `Unknown`. All others get `NotLeader`.
    pub(super) fn step_down(mut self, ctx: &mut CoreContext<'_, R>) {
        let queued = self.take_queued(|_| true);
        for pending in queued.into_iter().chain(self.parked_requests.drain()) {
            self.reject(ctx, pending, NotExecutedReason::NotLeader);
        }
        for pending in self.unconfirmed_replies.drain() {
            ctx.reply(pending.waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
        }
        for waiter in self.inflight_batches.drain().into_iter().chain(self.inflight_keys.drain()) {
            ctx.reply(waiter.reply_to, LeaderReply::Unknown);
        }
    }
}
