//! A shard's decision logic: it turns messages into state changes and actions, without performing I/O.
//!
//! Log time is the clock that timestamps the shard's log entries; see [`super::clock`].

use std::sync::Arc;
use std::time::Duration;

use engine::limits::COMMANDS_PER_BATCH;
use engine::{DurationMillis, Shard, ShardResponse, UnixMillis};
use raft::types::LogId;
use tracing::warn;

use super::clock::follower_estimate::LeaderClockEstimate;
use super::clock::term_clock::ClockDrift;
use super::clock::{ClockReading, LogTimeEstimate, NodeClockReport, WALL_CLOCK_GAP_MAX};
use super::duplicates::inflight_keys::Waiter;
use super::leader::info::LeaderInfo;
use super::leader::payment_admission::{AdmitAllPayments, SharedPaymentAdmission};
use super::leader::{Arrival, LeaderState, TermCounters};
use super::message::{
    CommittedEntry, CoreContext, MemoryAllowance, ShardAction, ShardMessage, TimerDeadlines,
};
use super::refusals::candidates::{Refusable, Refusals};
use super::refusals::round::{Obstacle, RefusalRound, Verdict};
use super::request::{LeaderReply, LeaderTerm, NotExecutedReason, ShardSecret};
use super::state_hash_history::StateHashHistory;
use crate::base::log_entry;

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
    /// What the next term of this node starts from.
    term_counters: TermCounters,
    /// See [`RandomSeeds::shard_secret`].
    shard_secret: ShardSecret,
    /// What this node repeats if it is the first leader after a restore.
    repeats: Vec<engine::Command>,
    payment_admission: SharedPaymentAdmission,
    clock_polled_at_ms: u64,
    timeouts_checked_at_ms: u64,
    /// Whether applying entries collects their events for live update streams.
    should_collect_events: bool,
    memory_allowance: MemoryAllowance,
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
            term_counters: TermCounters {
                next_batch_nonce: seeds.first_batch_nonce,
                next_parked_sequence: 0,
            },
            shard_secret: seeds.shard_secret,
            repeats: Vec::new(),
            payment_admission: Arc::new(AdmitAllPayments),
            clock_polled_at_ms: 0,
            timeouts_checked_at_ms: 0,
            should_collect_events: true,
            memory_allowance: MemoryAllowance::new(u64::MAX),
        }
    }

    pub fn with_payment_admission(self, payment_admission: SharedPaymentAdmission) -> ShardCore<R> {
        ShardCore { payment_admission, ..self }
    }

    pub(crate) fn with_repeats(self, repeats: Vec<engine::Command>) -> ShardCore<R> {
        ShardCore { repeats, ..self }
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
                        let arrival = Arrival { at_us: arrived_at_us, is_leadership_confirmed };
                        leader.admit_all(&self.engine, &mut ctx, arrival, requests);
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
                    Some(leader) => leader.refusals.reply_when_confirmed(
                        &mut ctx,
                        Waiter { reply_to, deadline, is_minimal: false },
                        success,
                    ),
                    None => ctx.reply(reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader)),
                }
            }
            ShardMessage::BatchLost { nonce, loss } => {
                if let Some(leader) = &mut self.leader_state {
                    leader.on_batch_lost(&mut ctx, nonce, loss);
                    leader.unpark(&self.engine, &mut ctx);
                }
            }
            ShardMessage::LeadershipCheckFinished { check_number, leader_term, is_leader } => {
                // Each term numbers its checks from the start, so one of an earlier term could match by its number.
                if let Some(leader) =
                    self.leader_state.as_mut().filter(|leader| leader.leader_term == leader_term)
                {
                    leader.refusals.finish_check(&mut ctx, check_number, is_leader);
                }
            }
            ShardMessage::NodeTimes(times) => self.on_node_times(clock_reading, times),
            ShardMessage::LeaderTime { leader_term, log_time } => {
                self.leader_clock_estimate.record(clock_reading, leader_term, log_time)
            }
            ShardMessage::AdvanceTime => {
                if let Some(leader) = &mut self.leader_state {
                    leader.advance_time();
                }
            }
            ShardMessage::StepClock(time) => {
                if let Some(leader) = &mut self.leader_state {
                    leader.step_clock(clock_reading, time);
                }
            }
            ShardMessage::MemoryAllowance(allowance) => self.memory_allowance = allowance,
            ShardMessage::UnitRequestAnswered { product, request_number, stock_bound } => {
                if let Some(leader) = &mut self.leader_state {
                    leader.on_unit_request_answered(
                        &self.engine,
                        &mut ctx,
                        &product,
                        request_number,
                        stock_bound,
                    );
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
    pub fn confirm_round(&mut self, reading: ClockReading, round: &RefusalRound) -> Verdict {
        let (Some(leader), Some(applied)) = (&mut self.leader_state, self.last_applied) else {
            return Verdict::default();
        };

        // The caller confirmed only the term that the round names.
        let is_same_term = round.leader_term == leader.leader_term;
        match leader.refusal_context(&self.engine, reading) {
            Some(context) if is_same_term => context.confirm_round(round, applied.index, reading),
            _ => Verdict::default(),
        }
    }

    /// Decides attempts on the short path, if this node leads. The next message must be
    /// [`ShardMessage::ConfirmLeadership`], and the refusals hold only if that succeeds.
    pub fn refuse_candidates(&mut self, reading: ClockReading, requests: &[impl Refusable]) -> Refusals {
        let context =
            self.leader_state.as_mut().and_then(|leader| leader.refusal_context(&self.engine, reading));
        context.map_or_else(Vec::new, |context| context.refuse_candidates(requests))
    }

    /// Returns how long this node's own requests must wait, if followers were refusing attempts because of the `removed`
    /// obstacles. The followers need a round trip to start forwarding again. Without the wait, this node's clients would
    /// take every unit meanwhile.
    pub fn take_own_delay(&mut self, reading: ClockReading, removed: &[Obstacle]) -> Option<Duration> {
        self.leader_state.as_mut()?.refusals.take_own_delay(reading, removed)
    }

    fn set_leader_term(&mut self, ctx: &mut CoreContext<'_, R>, leader_term: Option<LeaderTerm>) {
        if self.leader_state.as_ref().map(|leader| leader.leader_term) == leader_term {
            return;
        }

        if let Some(leader) = self.leader_state.take() {
            // Keep this term's clock as this node's estimate, so that the next leader can continue from it.
            if let Some(clock) = leader.clock.get() {
                self.leader_clock_estimate.record(
                    ctx.clock_reading,
                    leader.leader_term,
                    clock.now(ctx.clock_reading),
                );
            }
            self.term_counters = leader.step_down(ctx);
        }

        let Some(leader_term) = leader_term else { return };

        // Entries and leader changes arrive separately, so the term's first entry may be applied already.
        let is_ready =
            self.last_applied.is_some_and(|applied| LeaderTerm::from(applied.leader_id) == leader_term);
        #[cfg(feature = "injected-bugs")]
        let is_ready =
            is_ready || engine::injected_bugs::is_active(engine::injected_bugs::Bug::ReplyBeforeReady);
        self.leader_state = Some(LeaderState::new(
            leader_term,
            is_ready,
            self.term_counters,
            self.batch_weight_max,
            SharedPaymentAdmission::clone(&self.payment_admission),
        ));

        self.clock_polled_at_ms = ctx.clock_reading.since_boot_ms;
        ctx.actions.push(ShardAction::PollNodeTimes);
        self.maybe_init_shard(ctx.clock_reading);
    }

    fn maybe_init_shard(&mut self, reading: ClockReading) {
        if let Some(leader) = &mut self.leader_state {
            leader.maybe_init_shard(&self.engine, reading, self.shard_secret, &self.repeats);
        }
    }

    fn on_committed(&mut self, ctx: &mut CoreContext<'_, R>, entries: Vec<CommittedEntry>) {
        let mut outcomes = Vec::new();
        let mut events = self.should_collect_events.then(Vec::new);
        let sequence_before = self.engine.event_sequence();
        self.engine.set_local_time(ctx.clock_reading.since_boot_ms);

        for entry in entries {
            debug_assert!(
                self.last_applied.is_none_or(|applied| applied.index < entry.log_id.index),
                "each entry is applied once, in log order"
            );
            self.last_applied = Some(entry.log_id);

            let proposer = LeaderTerm::from(entry.log_id.leader_id);
            let proposing_leader = self.leader_state.as_mut().filter(|leader| leader.leader_term == proposer);
            if let Some(numbered_batch) = entry.batch {
                outcomes.clear();
                match &mut events {
                    Some(events) => self.engine.apply(&numbered_batch.batch, &mut outcomes, events),
                    None => self.engine.apply_without_events(&numbered_batch.batch, &mut outcomes),
                }
                // Replies are built before the next entry changes the records that they show.
                if let Some(leader) = proposing_leader {
                    leader.on_batch_applied(&self.engine, ctx, numbered_batch.nonce, &outcomes);
                }
            } else if let Some(leader) = proposing_leader {
                // This entry follows all that earlier leaders committed, so the state is no longer stale.
                leader.is_ready = true;
            }
            self.hash_history.record(entry.log_id.index, self.engine.state_hash());
        }

        if self.engine.event_sequence() != sequence_before {
            ctx.actions.push(ShardAction::PublishEvents(events));
        }
        if let Some(leader) = &mut self.leader_state {
            leader.try_anchor_clock(&self.engine, ctx.clock_reading);
        }

        self.maybe_init_shard(ctx.clock_reading);
        if let Some(leader) = &mut self.leader_state {
            leader.unpark(&self.engine, ctx);
        }
    }

    fn on_node_times(&mut self, reading: ClockReading, times: Vec<NodeClockReport>) {
        let Some(leader) = &mut self.leader_state else { return };
        let offset_before_ms = leader.clock.drift().offset_ms;
        leader.on_node_times(&self.engine, reading, times);

        let ClockDrift { spread, offset_ms } = leader.clock.drift();
        if spread > CLOCK_SPREAD_WARN_THRESHOLD {
            warn!(spread_ms = spread.0, "node clocks are out of sync: check their time synchronization");
        }

        let is_far = |offset_ms: i64| offset_ms.unsigned_abs() > WALL_CLOCK_GAP_MAX.0;
        if is_far(offset_ms) && !is_far(offset_before_ms) {
            warn!(
                shard = %self.engine.id(),
                offset_ms,
                "log time differs from the nodes' clocks; see `flashsale cluster status`"
            );
        }
    }

    fn on_tick(&mut self, ctx: &mut CoreContext<'_, R>) {
        self.engine.set_local_time(ctx.clock_reading.since_boot_ms);
        self.maybe_init_shard(ctx.clock_reading);
        let Some(leader) = &mut self.leader_state else { return self.maybe_poll_leader_time(ctx) };
        leader.end_backoff();

        let poll_interval_ms =
            if leader.clock.get().is_some() { CLOCK_POLL_INTERVAL_MS } else { CLOCK_RETRY_INTERVAL_MS };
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
            let clock = leader.clock.get()?;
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
            self.leader_state.as_ref().filter(|leader| leader.is_ready && self.engine.can_serve())?;
        let idempotency_hash_secret = ShardSecret(*self.engine.hash_key()?);
        Some(LeaderInfo {
            leader_term: leader.leader_term,
            clock: leader.clock.get()?.clone(),
            idempotency_hash_secret,
        })
    }

    /// Returns how the clocks last differed, or zeros on a follower.
    pub(crate) fn clock_drift(&self) -> ClockDrift {
        self.leader_state.as_ref().map_or_else(ClockDrift::default, |leader| leader.clock.drift())
    }

    /// Returns the number of commands that this leader has accepted but not yet proposed.
    pub fn backlog_len(&self) -> usize {
        self.leader_state.as_ref().map_or(0, LeaderState::backlog_len)
    }
}
