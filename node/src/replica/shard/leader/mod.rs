//! Volatile state of a shard's leader, dropped when its term ends.
//!
//! A request goes through these steps, each with its part of [`LeaderState`]'s methods:
//!
//! 1. [`admission`] answers it, refuses it, queues it or parks it.
//! 2. [`parked_request_retry`] decides a parked request once it is known whether there are units for it.
//!    [`stock_lane_shortage`] asks other lanes for them.
//! 3. [`pipeline`] proposes the queued commands in batches.
//! 4. [`batch_completion`] replies when a batch is applied or lost.
//!
//! Until its reply, a command can hold three things: its key in [`InflightKeys`], a claim on units, and a payment slot.
//! Every way out must release the key and the claim. The slot is released only if the payment certainly did not start.

mod admission;
mod batch_completion;
mod inflight_batches;
pub mod info;
pub(crate) mod memory_allowance;
mod parked_request_retry;
mod parked_requests;
pub mod payment_admission;
mod pipeline;
pub(crate) mod proposer;
mod stock_claims;
pub(super) mod stock_lane_shortage;

use engine::command::UpgradeStateMachine;
use engine::{Command, IdempotencyFingerprint, OLDEST_SERVED_VERSION, Proposal, Refusal, Shard, UnixMillis};

pub(super) use self::admission::Arrival;
use self::inflight_batches::{PendingProposal, ProposalMeta};
use self::memory_allowance::MemoryAllowance;
use self::parked_requests::ParkedRequests;
use self::payment_admission::SharedPaymentAdmission;
use self::pipeline::Pipeline;
use self::stock_claims::PendingClaims;
use super::clock::term_clock::TermClock;
use super::clock::{ClockReading, NodeClockReport};
use super::duplicates::inflight_keys::{InflightKeys, Waiters};
use super::message::CoreContext;
use super::refusals::{RefusalContext, RefusalGuard};
use super::request::{LeaderReply, LeaderTerm, NotExecutedReason, ShardSecret};

/// Counters that continue across this node's terms, so that a late answer from an earlier term cannot match a newer
/// batch or request.
#[derive(Clone, Copy)]
pub(super) struct TermCounters {
    pub(super) next_batch_nonce: u64,
    /// The next sequence number for parked requests, and for the requests that fetch units for them.
    pub(super) next_parked_sequence: u64,
}

/// State of one leader term.
pub(super) struct LeaderState<R> {
    pub(super) leader_term: LeaderTerm,
    /// Whether this term's first log entry is applied. Until then the shard's state may be stale.
    pub(super) is_ready: bool,
    pub(super) clock: TermClock,
    pub(super) refusals: RefusalGuard<R>,
    pub(super) memory_allowance: MemoryAllowance,
    pipeline: Pipeline<R>,
    /// Requests that are held back (parked) until it is known whether there is stock for them.
    parked_requests: ParkedRequests<R>,
    /// The keys of the commands that are parked or in the pipeline.
    inflight_keys: InflightKeys<R>,
    /// Units of stock that are set aside (claimed) for the commands in the pipeline.
    stock_claims: PendingClaims,
    payment_admission: SharedPaymentAdmission,
    /// The [`Arrival::at_us`] of the requests that are being admitted.
    current_arrived_at_us: u64,
}

impl<R> LeaderState<R> {
    pub(super) fn new(
        leader_term: LeaderTerm,
        is_ready: bool,
        counters: TermCounters,
        batch_weight_max: usize,
        payment_admission: SharedPaymentAdmission,
    ) -> LeaderState<R> {
        LeaderState {
            leader_term,
            is_ready,
            clock: TermClock::default(),
            refusals: RefusalGuard::new(),
            memory_allowance: MemoryAllowance::new(u64::MAX),
            pipeline: Pipeline::new(leader_term, counters.next_batch_nonce, batch_weight_max),
            parked_requests: ParkedRequests::new(counters.next_parked_sequence),
            inflight_keys: InflightKeys::default(),
            stock_claims: PendingClaims::default(),
            payment_admission,
            current_arrived_at_us: 0,
        }
    }

    /// Resumes proposing after Raft failed to commit a batch.
    pub(super) fn end_backoff(&mut self) {
        self.pipeline.is_backing_off = false;
    }

    /// Makes the next [`LeaderState::flush`] propose a batch even without commands.
    pub(super) fn advance_time(&mut self) {
        self.pipeline.should_advance_time = true;
    }

    /// Returns whether any work is pending, or the clock is not anchored yet.
    pub(super) fn needs_fast_ticks(&self, reading: ClockReading) -> bool {
        let is_idle = !self.pipeline.is_backing_off
            && self.pipeline.is_empty()
            && self.parked_requests.len() == 0
            && !self.refusals.has_unconfirmed_replies();
        !is_idle || self.now(reading).is_none()
    }

    /// Returns the number of queued or parked commands.
    pub(super) fn backlog_len(&self) -> usize {
        self.pipeline.queued.proposals().len() + self.parked_requests.len()
    }

    /// Returns the log time, or `None` until the leader is ready and its clock is anchored. Without a time, the leader
    /// decides and proposes nothing.
    fn now(&self, reading: ClockReading) -> Option<UnixMillis> {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::WallClock) {
            return self.is_ready.then_some(UnixMillis(reading.wall_ms));
        }

        debug_assert!(self.is_ready || self.clock.get().is_none(), "only a ready leader anchors its clock");
        self.clock.get().map(|clock| clock.now(reading))
    }

    /// Corrects or anchors the clock.
    pub(super) fn on_node_times(
        &mut self,
        engine: &Shard,
        reading: ClockReading,
        times: Vec<NodeClockReport>,
    ) {
        self.clock.on_node_times(reading, times);
        self.try_anchor_clock(engine, reading);
    }

    /// Moves the clock forward to `time`, and proposes a batch so that the next leader starts from there.
    pub(super) fn step_clock(&mut self, reading: ClockReading, time: UnixMillis) {
        let Some(now) = self.clock.step_forward(reading, time) else { return };

        // A node derives a request's time from its age and the new clock. One that was sent before a refusal would
        // then look newer than that refusal.
        self.refusals.key_fence.fence_all_before(now);
        self.advance_time();
    }

    /// Anchors the clock if the leader is ready and a quorum's clock readings have arrived.
    pub(super) fn try_anchor_clock(&mut self, engine: &Shard, reading: ClockReading) {
        // Only a ready leader has applied the newest entry. An earlier anchor could put log time before it.
        if self.is_ready
            && let Some(start) = self.clock.try_anchor(reading, engine.now())
        {
            // The previous leaders' fences are lost, so any key may have been refused until now.
            self.refusals.key_fence.start_term(start);
        }
    }

    /// Queues the commands that the shard needs before it can serve, unless they are on their way.
    pub(super) fn maybe_init_shard(
        &mut self,
        engine: &Shard,
        reading: ClockReading,
        secret: ShardSecret,
        repeats: &[Command],
    ) {
        if !self.is_ready || engine.can_serve() || !self.pipeline.is_empty() {
            return;
        }

        let mut commands =
            if engine.is_initialized() { Vec::new() } else { engine.init_commands(secret.0, repeats) };
        // This waits for no other node, because peers that lack these rules are refused.
        if engine.state_machine_version() < OLDEST_SERVED_VERSION {
            let upgrade = UpgradeStateMachine { version: OLDEST_SERVED_VERSION };
            let after_init = commands.len().min(1);
            commands.insert(after_init, Command::UpgradeStateMachine(upgrade));
        }

        for init in commands {
            let meta = ProposalMeta {
                waiter: None,
                claim: None,
                arrived_at_us: reading.since_boot_us,
                has_payment_slot: false,
            };
            self.enqueue(Proposal::new(init), meta);
        }
    }

    /// Returns the context for the short path or a round, or `None` if only admission can decide attempts now.
    pub(super) fn refusal_context<'a>(
        &'a mut self,
        engine: &'a Shard,
        reading: ClockReading,
    ) -> Option<RefusalContext<'a, R>> {
        let now = self.now(reading);
        if self.refusals.check_overdue_timers(engine, now)
            || !self.pipeline.tracks_all_attempts()
            || !engine.can_serve()
        {
            return None;
        }

        Some(self.refusals.context(engine, now?, &self.inflight_keys))
    }

    /// Calls [`LeaderState::fence_and_reply`] with `refusal` as the reply.
    fn refuse(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        key: Option<&IdempotencyFingerprint>,
        waiters: Waiters<R>,
        refusal: &Refusal,
    ) {
        self.fence_and_reply(ctx, key, waiters, &LeaderReply::Refused(refusal.clone()));
    }

    /// Calls [`RefusalGuard::fence_and_reply`] with the current time.
    fn fence_and_reply(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        key: Option<&IdempotencyFingerprint>,
        waiters: Waiters<R>,
        reply: &LeaderReply,
    ) {
        let now = self.now(ctx.clock_reading);
        debug_assert!(now.is_some(), "without a time, no request passes validation");
        self.refusals.fence_and_reply(ctx, now, key, waiters, reply);
    }

    /// Removes and returns the callers that wait for the result of `proposal`.
    #[inline(always)]
    fn take_waiters(&mut self, proposal: &Proposal, meta: ProposalMeta<R>) -> Waiters<R> {
        match &proposal.key_fingerprint {
            Some(key) => self.inflight_keys.remove(key),
            None => meta.waiter.into_iter().collect(),
        }
    }

    /// Queues `proposal` for the next batch, and sets aside the units of its claim.
    #[inline(always)]
    fn enqueue(&mut self, proposal: Proposal, meta: ProposalMeta<R>) {
        debug_assert!(
            proposal.key_fingerprint.as_ref().is_none_or(|key| self.inflight_keys.contains(&key.scope_hash)),
            "the key of a command that may be granted is in flight, so that no copy of it is refused"
        );

        if let Some(claim) = &meta.claim {
            self.stock_claims.acquire(claim);
        }
        self.memory_allowance.charge(&proposal.command);
        self.pipeline.queued.push(proposal, meta);
    }

    fn release_claim(&mut self, meta: &ProposalMeta<R>) {
        if let Some(claim) = &meta.claim {
            self.stock_claims.release(claim);
        }
    }

    /// Releases the capacity that was reserved for `proposal` in the queue of payment provider calls, if any.
    /// Do not call this if the proposal's outcome is unknown, because the payment may still start. If it
    /// never starts, the capacity leaks, but `payment_admission` bounds such leaks.
    fn release_payment_slot(&self, proposal: &Proposal, meta: &ProposalMeta<R>) {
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
        // A leaked claim would park every later attempt for its product, and a leaked key every retry.
        debug_assert!(
            !self.pipeline.is_empty() || self.stock_claims.is_empty(),
            "only commands in the pipeline have claims"
        );
        debug_assert!(
            !self.pipeline.is_empty() || self.parked_requests.len() > 0 || self.inflight_keys.is_empty(),
            "only undecided commands have keys in flight"
        );

        self.request_units(engine, ctx);
        self.refusals.start_check(ctx, self.leader_term);

        let now = self.now(ctx.clock_reading);
        self.pipeline.flush(engine, ctx, now);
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

        self.refusals.time_out_replies(ctx, now);

        // The remaining callers wait for a command that may still commit, so they cannot be told that it failed.
        let unkeyed = self.pipeline.inflight.take_expired_waiters(now);
        for waiter in unkeyed.into_iter().chain(self.inflight_keys.take_expired(now)) {
            ctx.reply(waiter.reply_to, LeaderReply::Unknown);
        }
    }

    /// Removes the queued commands that match `predicate`, and releases their claims. The others keep their order.
    fn take_queued(&mut self, predicate: impl Fn(&Proposal) -> bool) -> Vec<PendingProposal<R>> {
        let queued = &mut self.pipeline.queued;
        if !queued.proposals().iter().any(&predicate) {
            return Vec::new();
        }

        let (proposals, metas) = queued.take_first(queued.proposals().len());
        let mut removed = Vec::new();
        for (proposal, meta) in proposals.into_iter().zip(metas) {
            if predicate(&proposal) {
                self.release_claim(&meta);
                removed.push(PendingProposal { proposal, meta });
            } else {
                self.pipeline.queued.push(proposal, meta);
            }
        }
        removed
    }

    /// Ends the term. Callers whose commands were already proposed get `Unknown`. All others get `NotLeader`.
    pub(super) fn step_down(mut self, ctx: &mut CoreContext<'_, R>) -> TermCounters {
        let counters = TermCounters {
            next_batch_nonce: self.pipeline.inflight.next_nonce(),
            next_parked_sequence: self.parked_requests.next_sequence(),
        };

        let queued = self.take_queued(|_| true);
        for pending in queued.into_iter().chain(self.parked_requests.drain()) {
            self.reject(ctx, pending, NotExecutedReason::NotLeader);
        }
        self.refusals.step_down(ctx);

        // The next leader may commit these batches.
        for waiter in self.pipeline.inflight.drain().into_iter().chain(self.inflight_keys.drain()) {
            ctx.reply(waiter.reply_to, LeaderReply::Unknown);
        }
        counters
    }
}
