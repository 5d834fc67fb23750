//! Forms batches from the admitted commands, and tracks them until they are applied or lost.

use std::sync::Arc;

use engine::{Batch, Proposal, Shard, UnixMillis, limits};

use super::inflight_batches::{CommandQueue, InflightBatch, InflightBatches};
use crate::base::log_entry::{self, BatchWithNonce};
use crate::replica::shard::message::{BatchLoss, CoreContext, ShardAction};
use crate::replica::shard::request::LeaderTerm;

pub(super) struct Pipeline<R> {
    leader_term: LeaderTerm,
    /// Commands waiting for the next batch.
    pub(super) queued: CommandQueue<R>,
    pub(super) inflight: InflightBatches<R>,
    /// Whether the next [`Pipeline::flush`] proposes a batch even without commands. The batch's timestamp
    /// advances the shard's replicated time.
    pub(super) should_advance_time: bool,
    /// Set when Raft fails to commit a batch, which suggests that this node is no longer the leader. Suspends
    /// proposing until the next timer tick, to avoid a tight loop of failures.
    pub(super) is_backing_off: bool,
    /// Set once a batch's outcome is unknown. It may yet grant attempts whose keys are no longer in flight.
    has_untracked_batch: bool,
    /// Limits a batch's size, measured as the sum of its [`log_entry::command_weight`]s.
    batch_weight_max: usize,
}

impl<R> Pipeline<R> {
    pub(super) fn new(leader_term: LeaderTerm, first_nonce: u64, batch_weight_max: usize) -> Pipeline<R> {
        Pipeline {
            leader_term,
            queued: CommandQueue::new(),
            inflight: InflightBatches::new(first_nonce),
            should_advance_time: false,
            is_backing_off: false,
            has_untracked_batch: false,
            batch_weight_max,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.inflight.is_empty() && self.queued.proposals().is_empty()
    }

    /// Returns the commands that are proposed or queued.
    pub(super) fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.inflight.proposals().chain(self.queued.proposals())
    }

    /// Returns whether every attempt that may yet be granted is among those in flight.
    pub(super) fn tracks_all_attempts(&self) -> bool {
        !self.is_backing_off && !self.has_untracked_batch
    }

    /// Removes and returns a lost batch, unless it is from an earlier term.
    pub(super) fn remove_lost(&mut self, nonce: u64, loss: BatchLoss) -> Option<InflightBatch<R>> {
        let batch = self.inflight.remove(nonce)?;
        self.is_backing_off = true;
        self.has_untracked_batch |= loss == BatchLoss::MayStillCommit;
        Some(batch)
    }

    /// Proposes as many of the queued commands as may be in flight. `now` is `None` until the leader can serve.
    pub(super) fn flush(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>, now: Option<UnixMillis>) {
        let should_advance_time = std::mem::take(&mut self.should_advance_time) || engine.has_overdue_holds();
        let Some(now) = now.filter(|_| !self.is_backing_off) else { return };

        let capped_time = engine.capped_batch_time(now, limits::DUE_TIMERS_MAX);
        if capped_time < now {
            // More timers (such as reservation expiries) are due than one batch may process, so the next
            // batch must have a timestamp before `now`. Commands must not get that outdated timestamp, so
            // catch up with empty batches first.
            if self.inflight.is_empty() {
                self.propose(engine, ctx, capped_time, 0);
            }
            return;
        }

        while !self.queued.proposals().is_empty() && self.inflight.has_capacity() {
            self.propose(engine, ctx, now, self.next_batch_len());
        }

        // Any batch advances the time, so an empty one is needed only if there is no other.
        if should_advance_time && self.inflight.is_empty() {
            self.propose(engine, ctx, now, 0);
        }
    }

    /// Returns how many queued commands fit in one batch, at least one.
    fn next_batch_len(&self) -> usize {
        let mut weight = 0;
        let fitting = self.queued.proposals().iter().take_while(|proposal| {
            weight += log_entry::command_weight(&proposal.command);
            weight <= self.batch_weight_max
        });
        fitting.count().max(1)
    }

    /// Proposes the first `count` queued commands as one batch.
    fn propose(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>, now: UnixMillis, count: usize) {
        let nonce = self.inflight.next_nonce();
        let (proposals, metas) = self.queued.take_first(count);
        let arrival_times: Vec<u64> = metas.iter().map(|meta| meta.arrived_at_us).collect();
        ctx.record_queue_latency(&arrival_times);

        // Use the state machine version that the shard has activated, because other nodes may not support a
        // newer version.
        let batch = Arc::new(BatchWithNonce {
            nonce,
            batch: Batch { now, state_machine_version: engine.state_machine_version(), proposals },
        });
        let payload = log_entry::to_payload(&batch);

        self.inflight.insert(batch, metas, ctx.clock_reading.since_boot_us);
        ctx.actions.push(ShardAction::Propose {
            nonce,
            leader_term: self.leader_term,
            payload,
            command_count: count,
        });
    }
}
