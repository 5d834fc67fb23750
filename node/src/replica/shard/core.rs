//! A shard's decision logic: it turns messages into state changes and actions, without performing I/O.
//!
//! Log time is the clock that timestamps the shard's log entries; see [`super::clock`].

use std::sync::Arc;
use std::time::Duration;

use engine::limits::COMMANDS_PER_BATCH;
use engine::{DurationMillis, Proposal, Shard, ShardResponse, UnixMillis};
use raft::types::LogId;
use tracing::warn;

use super::clock::follower_estimate::LeaderClockEstimate;
use super::clock::{ClockReading, LogTimeEstimate, NodeClockReport};
use super::duplicates::inflight_keys::Waiter;
use super::leader::LeaderState;
use super::leader::inflight_batches::ProposalMeta;
use super::leader::info::LeaderInfo;
use super::leader::payment_admission::{AdmitAllPayments, SharedPaymentAdmission};
use super::message::{CommittedEntry, CoreContext, ShardAction, ShardMessage, TimerDeadlines};
use super::refusals::candidates::{Refusable, Refusals};
use super::refusals::round::{Obstacle, RefusalRound, Verdict};
use super::request::{LeaderReply, LeaderTerm, NotExecutedReason, ShardSecret};
use super::state_hash_history::StateHashHistory;
use super::stats::RequestStage;
use crate::base::log_entry;
use crate::replica::shard::leader::admission::MemoryAllowance;

/// Interval between clock polls. A leader polls the nodes' clocks, and a follower polls the leader's clock.
const CLOCK_POLL_INTERVAL_MS: u64 = 5_000;
/// Interval between clock polls until one succeeds.
const CLOCK_RETRY_INTERVAL_MS: u64 = 100;
/// Interval between checks for requests that have timed out.
const TIMEOUT_CHECK_INTERVAL_MS: u64 = 50;
/// Difference between the nodes' wall clocks above which a warning is logged.
const CLOCK_SPREAD_WARN_THRESHOLD: DurationMillis = DurationMillis(1_000);

/// Random values that the caller generates for [`ShardCore`].
#[derive(Clone, Copy, Debug)]
pub struct RandomSeeds {
    /// The shard's secret for hashing idempotency keys. It is used only if this node initializes the shard.
    pub shard_secret: ShardSecret,
    /// Identifier of the first batch that this node proposes. Later batches count up from it.
    pub first_batch_nonce: u64,
}

/// State and logic of one shard replica. `R` is the reply handle type.
pub struct ShardCore<R> {
    engine: Shard,
    last_applied: Option<LogId>,
    hash_history: StateHashHistory,
    leader_clock_estimate: LeaderClockEstimate,
    known_leader: Option<LeaderTerm>,
    /// The size limit of a batch of commands, in units of [`log_entry::BYTES_PER_WEIGHT_UNIT`] bytes.
    batch_weight_max: usize,
    leader_state: Option<LeaderState<R>>,
    seeds: RandomSeeds,
    payment_admission: SharedPaymentAdmission,
    clock_polled_at_ms: u64,
    timeouts_checked_at_ms: u64,
    /// Whether applying entries collects their events for live update streams.
    should_collect_events: bool,
    memory_allowance: MemoryAllowance,
    /// The next sequence number for parked requests (those that wait for stock) and for the requests that
    /// fetch stock from other shards. Numbering continues across Raft terms, so that a late answer from an
    /// earlier term cannot match a newer request.
    next_parked_sequence: u64,
}

impl<R> ShardCore<R> {
    /// Creates a core from `engine`, which includes all log entries up to `last_applied`.
    pub fn new(engine: Shard, last_applied: Option<LogId>, seeds: RandomSeeds) -> ShardCore<R> {
        let mut hash_history = StateHashHistory::default();
        if let Some(applied) = last_applied {
            hash_history.record(applied.index, engine.state_hash());
        }
        ShardCore {
            engine,
            last_applied,
            hash_history,
            leader_clock_estimate: LeaderClockEstimate::default(),
            known_leader: None,
            batch_weight_max: COMMANDS_PER_BATCH,
            leader_state: None,
            seeds,
            payment_admission: Arc::new(AdmitAllPayments),
            clock_polled_at_ms: 0,
            timeouts_checked_at_ms: 0,
            should_collect_events: true,
            memory_allowance: MemoryAllowance::new(u64::MAX),
            next_parked_sequence: 0,
        }
    }

    pub fn with_payment_admission(self, payment_admission: SharedPaymentAdmission) -> ShardCore<R> {
        ShardCore { payment_admission, ..self }
    }

    /// Limits batches so that a log entry takes at most `bytes`.
    pub fn with_entry_bytes_max(self, bytes: usize) -> ShardCore<R> {
        ShardCore {
            batch_weight_max: (bytes / log_entry::BYTES_PER_WEIGHT_UNIT).clamp(1, COMMANDS_PER_BATCH),
            ..self
        }
    }

    /// Handles `message`, appending to `actions`. Call [`ShardCore::flush`] after the last pending message.
    pub fn on_message(
        &mut self,
        clock_reading: ClockReading,
        message: ShardMessage<R>,
        actions: &mut Vec<ShardAction<R>>,
    ) {
        let mut ctx = CoreContext { clock_reading, actions };
        match message {
            ShardMessage::LeaderChanged(leader_term) => self.known_leader = leader_term,
            ShardMessage::LocalLeaderChanged(leader_term) => self.set_leader_term(&mut ctx, leader_term),
            ShardMessage::Committed(entries) => self.on_committed(&mut ctx, entries),
            ShardMessage::Requests { arrived_at_us, is_leadership_confirmed, requests } => {
                match &mut self.leader_state {
                    Some(leader) => {
                        leader.memory_allowance.clone_from(&self.memory_allowance);
                        leader.admit_all(
                            &self.engine,
                            &mut ctx,
                            (arrived_at_us, is_leadership_confirmed),
                            requests,
                        )
                    }
                    None => {
                        for (_, reply_to) in requests {
                            ctx.reply(reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
                        }
                    }
                }
            }
            ShardMessage::ConfirmLeadership { reply_to, timeout } => {
                let deadline = self.log_time(clock_reading).after(timeout);
                let success = LeaderReply::Done { response: ShardResponse::Empty, replayed: false };
                match &mut self.leader_state {
                    Some(leader) => leader.reply_when_confirmed(
                        &mut ctx,
                        Waiter { reply_to, deadline, is_minimal: false },
                        success,
                    ),
                    None => ctx.reply(reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader)),
                }
            }
            ShardMessage::BatchLost { nonce, is_certainly_lost } => {
                if let Some(leader) = &mut self.leader_state {
                    leader.on_batch_lost(&mut ctx, nonce, is_certainly_lost);
                    leader.unpark(&self.engine, &mut ctx);
                }
            }
            ShardMessage::LeadershipCheckFinished { round, leader_term, is_leader } => {
                self.on_leadership_check_finished(&mut ctx, round, leader_term, is_leader);
            }
            ShardMessage::NodeTimes(times) => self.on_node_times(clock_reading, times),
            ShardMessage::LeaderTime { leader_term, log_time } => {
                self.leader_clock_estimate.record(clock_reading, leader_term, log_time)
            }
            ShardMessage::AdvanceTime => {
                if let Some(leader) = &mut self.leader_state {
                    leader.should_advance_time = true;
                }
            }
            ShardMessage::MemoryAllowance(allowance) => self.memory_allowance = allowance,
            ShardMessage::UnitRequestAnswered { product, request_number, stock_bound } => {
                if let Some(leader) = &mut self.leader_state {
                    leader.parked_requests.record_unit_request_answer(&product, request_number, stock_bound);
                    leader.unpark(&self.engine, &mut ctx);
                }
            }
            ShardMessage::Tick => self.on_tick(&mut ctx),
        }
    }

    /// Sets whether the events that applied entries emit are collected for publishing, or only counted.
    pub fn set_collect_events(&mut self, should_collect_events: bool) {
        self.should_collect_events = should_collect_events;
    }

    /// Proposes queued commands and starts any pending leadership check. Call this after handling all pending
    /// messages, so that requests that arrived together share a batch.
    pub fn flush(&mut self, clock_reading: ClockReading, actions: &mut Vec<ShardAction<R>>) {
        if let Some(leader) = &mut self.leader_state {
            leader.flush(&self.engine, &mut CoreContext { clock_reading, actions });
        }
    }

    /// Decides which of its drafted refusals a follower may send. The caller must have confirmed this
    /// node's leadership after the round was sent.
    pub fn confirm_refusals(&mut self, reading: ClockReading, round: &RefusalRound) -> Verdict {
        let (Some(leader), Some(applied)) = (&mut self.leader_state, self.last_applied) else {
            return Verdict::default();
        };
        if leader.check_overdue_holds(&self.engine, reading) {
            return Verdict::default();
        }

        leader.confirm_refusals((&self.engine, applied.index), reading, round)
    }

    /// Decides attempts on the short path, if this node leads. The next message must be
    /// [`ShardMessage::ConfirmLeadership`], and the refusals hold only if that succeeds.
    pub fn refuse_attempts(&mut self, reading: ClockReading, requests: &[impl Refusable]) -> Refusals {
        let Some(leader) = &mut self.leader_state else { return Vec::new() };
        if leader.check_overdue_holds(&self.engine, reading) {
            return Vec::new();
        }

        leader.refuse_attempts(&self.engine, reading, requests)
    }

    /// Returns how long this node's own requests must wait, if followers were refusing attempts because of the `removed`
    /// obstacles. They need that long to start forwarding again, so their clients would otherwise be too late.
    pub fn take_own_delay(&mut self, reading: ClockReading, removed: &[Obstacle]) -> Option<Duration> {
        self.leader_state.as_mut()?.last_rounds.take_own_delay(reading, removed)
    }

    fn set_leader_term(&mut self, ctx: &mut CoreContext<'_, R>, leader_term: Option<LeaderTerm>) {
        if self.leader_state.as_ref().map(|leader| leader.leader_term) == leader_term {
            return;
        }

        if let Some(leader) = self.leader_state.take() {
            self.seeds.first_batch_nonce = leader.inflight_batches.next_nonce();
            self.next_parked_sequence = leader.parked_requests.next_sequence();
            if let Some(clock) = &leader.clock {
                self.leader_clock_estimate.record(
                    ctx.clock_reading,
                    leader.leader_term,
                    clock.now(ctx.clock_reading),
                );
            }
            leader.step_down(ctx);
        }

        let Some(leader_term) = leader_term else { return };
        let is_ready =
            self.last_applied.is_some_and(|applied| LeaderTerm::from(applied.leader_id) == leader_term);
        #[cfg(feature = "injected-bugs")]
        let is_ready =
            is_ready || engine::injected_bugs::is_active(engine::injected_bugs::Bug::ReplyBeforeReady);
        self.leader_state = Some(LeaderState::new(
            leader_term,
            is_ready,
            self.seeds.first_batch_nonce,
            self.next_parked_sequence,
            self.batch_weight_max,
            SharedPaymentAdmission::clone(&self.payment_admission),
        ));

        self.clock_polled_at_ms = ctx.clock_reading.since_boot_ms;
        ctx.actions.push(ShardAction::PollNodeTimes);
        self.maybe_init_shard(ctx.clock_reading);
    }

    /// Queues the initialization command if this node leads an uninitialized shard and is ready to serve.
    fn maybe_init_shard(&mut self, reading: ClockReading) {
        let Some(leader) =
            self.leader_state.as_mut().filter(|leader| leader.is_ready && !self.engine.is_initialized())
        else {
            return;
        };
        if !leader.inflight_batches.is_empty() || !leader.queued_commands.proposals().is_empty() {
            return;
        }
        for init in self.engine.init_commands(self.seeds.shard_secret.0) {
            let meta = ProposalMeta {
                waiter: None,
                claim: None,
                arrived_at_us: reading.since_boot_us,
                has_payment_slot: false,
            };
            leader.enqueue(Proposal::new(init), meta);
        }
    }

    fn on_committed(&mut self, ctx: &mut CoreContext<'_, R>, entries: Vec<CommittedEntry>) {
        let mut outcomes = Vec::new();
        let mut events = self.should_collect_events.then(Vec::new);
        let sequence_before = self.engine.event_sequence();

        for entry in entries {
            self.last_applied = Some(entry.log_id);
            let proposer = LeaderTerm::from(entry.log_id.leader_id);
            let proposing_leader = self.leader_state.as_mut().filter(|leader| leader.leader_term == proposer);
            if let Some(numbered_batch) = entry.batch {
                outcomes.clear();
                match &mut events {
                    Some(events) => self.engine.apply(&numbered_batch.batch, &mut outcomes, events),
                    None => self.engine.apply_without_events(&numbered_batch.batch, &mut outcomes),
                }
                if let Some(leader) = proposing_leader
                    && let Some(inflight) = leader.inflight_batches.remove(numbered_batch.nonce)
                {
                    ctx.record_stage(RequestStage::Commit, inflight.proposed_at_us, inflight.metas.len());
                    leader.on_batch_applied(&self.engine, ctx, inflight, &outcomes);
                }
            } else if let Some(leader) = proposing_leader {
                leader.is_ready = true;
            }
            self.hash_history.record(entry.log_id.index, self.engine.state_hash());
        }

        if self.engine.event_sequence() != sequence_before {
            ctx.actions.push(ShardAction::PublishEvents(events));
        }
        if let Some(leader) = &mut self.leader_state {
            leader.try_anchor_clock(ctx.clock_reading, self.engine.now());
        }

        self.maybe_init_shard(ctx.clock_reading);
        if let Some(leader) = &mut self.leader_state {
            leader.unpark(&self.engine, ctx);
        }
    }

    fn on_leadership_check_finished(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        round: u64,
        leader_term: LeaderTerm,
        is_leader: bool,
    ) {
        let Some(leader) = self.leader_state.as_mut().filter(|leader| leader.leader_term == leader_term)
        else {
            return;
        };
        for pending in leader.unconfirmed_replies.finish_round(round, is_leader) {
            ctx.reply(pending.waiter.reply_to, pending.reply);
        }
    }

    fn on_node_times(&mut self, reading: ClockReading, times: Vec<NodeClockReport>) {
        let Some(leader) = &mut self.leader_state else { return };
        let Some(clock_spread) = leader.on_node_times(reading, self.engine.now(), times) else { return };
        leader.clock_spread = clock_spread;
        if clock_spread > CLOCK_SPREAD_WARN_THRESHOLD {
            warn!(
                spread_ms = clock_spread.0,
                "node clocks are out of sync: check their time synchronization"
            );
        }
    }

    fn on_tick(&mut self, ctx: &mut CoreContext<'_, R>) {
        self.maybe_init_shard(ctx.clock_reading);
        let Some(leader) = &mut self.leader_state else { return self.maybe_poll_leader_time(ctx) };
        leader.end_backoff();
        let poll_interval_ms =
            if leader.clock.is_some() { CLOCK_POLL_INTERVAL_MS } else { CLOCK_RETRY_INTERVAL_MS };
        if ctx.clock_reading.since_boot_ms >= self.clock_polled_at_ms + poll_interval_ms {
            self.clock_polled_at_ms = ctx.clock_reading.since_boot_ms;
            ctx.actions.push(ShardAction::PollNodeTimes);
        }
        if ctx.clock_reading.since_boot_ms >= self.timeouts_checked_at_ms + TIMEOUT_CHECK_INTERVAL_MS {
            self.timeouts_checked_at_ms = ctx.clock_reading.since_boot_ms;
            leader.time_out_requests(ctx);
            // Retry the parked requests, because a request that just timed out may have been blocking them.
            // They are also retried after each commit, but a shard that is waiting for stock may commit
            // nothing.
            leader.unpark(&self.engine, ctx);
        }
    }

    /// Polls the leader's log time if this follower's estimate is stale. If this node becomes leader, its
    /// clock starts from that estimate.
    fn maybe_poll_leader_time(&mut self, ctx: &mut CoreContext<'_, R>) {
        let Some(leader_term) = self.known_leader else { return };
        let was_polled_recently =
            ctx.clock_reading.since_boot_ms < self.clock_polled_at_ms + CLOCK_RETRY_INTERVAL_MS;
        if !was_polled_recently
            && !self.leader_clock_estimate.is_fresh(
                leader_term,
                ctx.clock_reading,
                DurationMillis(CLOCK_POLL_INTERVAL_MS),
            )
        {
            self.clock_polled_at_ms = ctx.clock_reading.since_boot_ms;
            ctx.actions.push(ShardAction::PollLeaderTime(leader_term));
        }
    }

    /// Replaces the replicated state with one loaded from a snapshot. If this node leads, it discards its
    /// leader state and replies to every waiting request. It then recreates the leader state at once, because
    /// Raft will not announce the same term again.
    pub fn install_snapshot(
        &mut self,
        clock_reading: ClockReading,
        snapshot_state: Shard,
        last_applied: LogId,
        actions: &mut Vec<ShardAction<R>>,
    ) {
        let leader_term = self.leader_state.as_ref().map(|leader| leader.leader_term);
        self.set_leader_term(&mut CoreContext { clock_reading, actions }, None);
        self.engine = snapshot_state;
        self.last_applied = Some(last_applied);
        self.hash_history.clear();
        self.hash_history.record(last_applied.index, self.engine.state_hash());
        self.set_leader_term(&mut CoreContext { clock_reading, actions }, leader_term);
    }

    /// Returns the replicated state.
    pub fn engine(&self) -> &Shard {
        &self.engine
    }

    /// Returns the state mutably. Use only for non-replicated data, such as the list of changed products.
    pub fn engine_mut(&mut self) -> &mut Shard {
        &mut self.engine
    }

    pub fn last_applied(&self) -> Option<LogId> {
        self.last_applied
    }

    pub fn hash_history(&self) -> &StateHashHistory {
        &self.hash_history
    }

    /// Returns this node's wall clock and its estimate of log time.
    pub fn node_time(&self, reading: ClockReading) -> NodeClockReport {
        let own_estimate = self.leader_state.as_ref().and_then(|leader| {
            let clock = leader.clock.as_ref()?;
            Some(LogTimeEstimate { term: leader.leader_term.term, log_time: clock.now(reading) })
        });
        NodeClockReport {
            estimate: own_estimate.or_else(|| self.leader_clock_estimate.now(reading)),
            wall: UnixMillis(reading.wall_ms),
        }
    }

    /// Returns this node's best estimate of log time.
    pub fn log_time(&self, reading: ClockReading) -> UnixMillis {
        self.node_time(reading).log_time()
    }

    /// Returns whether time-dependent work is pending that needs frequent ticks.
    pub fn needs_fast_ticks(&self, reading: ClockReading) -> bool {
        self.leader_state.as_ref().is_some_and(|leader| leader.needs_fast_ticks(reading))
    }

    /// Returns when the state machine's next timer (such as a reservation's expiry) is due, or `None` if no
    /// timer is pending.
    pub fn timer_deadlines(&self) -> Option<TimerDeadlines> {
        Some(TimerDeadlines {
            earliest_deadline: self.engine.next_deadline()?,
            last_batch_time: self.engine.now(),
        })
    }

    /// Returns the leader info if this node leads and is ready to serve requests.
    pub fn leader_info(&self) -> Option<LeaderInfo> {
        let leader =
            self.leader_state.as_ref().filter(|leader| leader.is_ready && self.engine.is_initialized())?;
        let idempotency_hash_secret = ShardSecret(*self.engine.hash_key()?);
        Some(LeaderInfo {
            leader_term: leader.leader_term,
            clock: leader.clock.clone()?,
            idempotency_hash_secret,
        })
    }

    /// Returns the last measured gap between the earliest and latest node wall clock, or zero on a follower.
    pub fn clock_spread(&self) -> DurationMillis {
        self.leader_state.as_ref().map_or(DurationMillis(0), |leader| leader.clock_spread)
    }

    /// Returns the number of commands that this leader has accepted but not yet proposed.
    pub fn backlog_len(&self) -> usize {
        self.leader_state.as_ref().map_or(0, LeaderState::backlog_len)
    }
}
