//! Applies a batch, the commands of one Raft log entry.

use super::context::{ApplyContext, HandlerResult};
use super::hold_run::HoldRun;
use super::prefetch::PREFETCH_LOOKUP_COUNT;
use super::{Shard, dispatch, recovery};
use crate::types::command::Command;
use crate::types::{ApplyOutcome, Batch, CommandSuccess, Event, Feature, Proposal, Refusal};

impl Shard {
    /// Applies a batch: fires the timers that are due at `batch.now`, then executes the proposals in order.
    ///
    /// This is deterministic and accepts any batch. It appends one outcome per proposal to `outcomes`, and
    /// the resulting events to `events`. Cost: O(proposals + due timers), about a microsecond each.
    ///
    /// The caller must not pass a batch that activates a state machine version above
    /// [`MAX_STATE_MACHINE_VERSION`](crate::MAX_STATE_MACHINE_VERSION). This replica would refuse a command
    /// that the other replicas execute, and diverge.
    pub fn apply(&mut self, batch: &Batch, outcomes: &mut Vec<ApplyOutcome>, events: &mut Vec<Event>) {
        self.apply_batch(batch, outcomes, Some(events));
    }

    /// Like [`Shard::apply`], without returning events. If the shard has event subscribers, it still buffers
    /// the events so that the node can write them to disk.
    pub fn apply_without_events(&mut self, batch: &Batch, outcomes: &mut Vec<ApplyOutcome>) {
        self.apply_batch(batch, outcomes, None);
    }

    fn apply_batch(
        &mut self,
        batch: &Batch,
        outcomes: &mut Vec<ApplyOutcome>,
        mut events: Option<&mut Vec<Event>>,
    ) {
        if self.recovery.awaits_init && !self.init_after_restore(batch) {
            return outcomes.extend(batch.proposals.iter().map(|_| ApplyOutcome::Refused(Refusal::NotReady)));
        }

        self.advance_time(batch, events.as_deref_mut());
        self.execute_all(batch, outcomes, events.as_deref_mut());

        if !self.cancellations.work.is_empty() {
            let mut ctx = ApplyContext::new(self, events);
            ctx.run_cancellation_steps();
            ctx.shard.update_access_schedules();
        }

        self.update_quota_rooms();
        self.reports.flush(&self.products, self.now, &mut self.digest);
        self.products.flush_digests(&mut self.digest);
        self.access.flush_digests(&mut self.digest);
    }

    fn execute_all(
        &mut self,
        batch: &Batch,
        outcomes: &mut Vec<ApplyOutcome>,
        mut events: Option<&mut Vec<Event>>,
    ) {
        let version = batch.state_machine_version;
        let has_overdue_holds = self.has_overdue_holds();
        let has_runs = Feature::HoldRuns.is_in(version) && batch.proposals.len() > 1;
        let mut run = HoldRun::default();
        outcomes.reserve(batch.proposals.len());

        for proposals in batch.proposals.chunks(PREFETCH_LOOKUP_COUNT) {
            let commands = proposals.iter().map(|proposal| {
                (&proposal.command, proposal.key_fingerprint.as_ref().map(|key| &key.scope_hash))
            });
            let buyer_hashes = self.prefetch(commands);
            self.prefetch_inserts(proposals.iter().map(|proposal| &proposal.command));

            for (proposal, &buyer_hash) in proposals.iter().zip(&buyer_hashes) {
                if let Some(id) = run.grant(self, proposal, buyer_hash, events.as_deref_mut()) {
                    outcomes.push(ApplyOutcome::Done(CommandSuccess::Reserved(id)));
                    continue;
                }

                run.count(self);
                let outcome =
                    self.execute(proposal, buyer_hash, version, has_overdue_holds, events.as_deref_mut());
                if has_runs {
                    run.observe(self, proposal, &outcome);
                }
                outcomes.push(outcome);
            }
        }

        run.count(self);
    }

    fn execute(
        &mut self,
        proposal: &Proposal,
        buyer_hash: Option<u64>,
        batch_state_machine_version: u16,
        has_overdue_holds: bool,
        events: Option<&mut Vec<Event>>,
    ) -> ApplyOutcome {
        if !self.is_ready_for(&proposal.command, batch_state_machine_version) {
            return ApplyOutcome::Refused(Refusal::NotReady);
        }

        let recorded_result =
            proposal.key_fingerprint.as_ref().and_then(|key| self.lookup_idempotency_key(key));
        if let Some(Ok(success)) = recorded_result {
            return ApplyOutcome::Replayed(success);
        }

        if proposal.not_after < self.now {
            return ApplyOutcome::Refused(Refusal::TooLate);
        }
        if self.is_paused() && recovery::waits_for_resume(proposal.command.unrecorded()) {
            return ApplyOutcome::Refused(Refusal::SalePaused);
        }

        if proposal.command.reservation_attempt().is_none() && proposal.command.target_reservation().is_none()
        {
            self.update_quota_rooms();
        }

        self.change_times.note_command(&proposal.command);

        let is_key_reused = recorded_result.is_some();
        let mut ctx = ApplyContext {
            idempotency_key: proposal.key_fingerprint,
            is_key_reused,
            buyer_hash,
            ..ApplyContext::new(self, events)
        };
        let run = if has_overdue_holds { run_beside_overdue_holds } else { dispatch::run };
        let outcome = match run(&mut ctx, &proposal.command) {
            Ok((success, idempotency_target)) => {
                ctx.record_result(&success, idempotency_target);
                ApplyOutcome::Done(success)
            }
            Err(refusal) => ApplyOutcome::Refused(refusal),
        };

        ctx.run_due_access_steps();
        outcome
    }

    fn is_ready_for(&self, command: &Command, batch_state_machine_version: u16) -> bool {
        let is_initialized = self.hash_key.is_some() || matches!(command, Command::InitShard(_));
        is_initialized
            && (command.required_state_machine_version()..=self.state_machine_version)
                .contains(&batch_state_machine_version)
    }
}

/// Runs a command whose result the overdue holds cannot change. Any other gets `NotReady`, and its node sends it again.
fn run_beside_overdue_holds(ctx: &mut ApplyContext<'_>, command: &Command) -> HandlerResult {
    // A draw hands out the free units only once.
    if matches!(command.unrecorded(), access @ Command::Access(_) if recovery::waits_for_resume(access)) {
        return Err(Refusal::NotReady);
    }

    ctx.fire_overdue_timers_of(command);
    dispatch::run(ctx, command)
        .map_err(|refusal| if refusal.depends_on_holds() { Refusal::NotReady } else { refusal })
}
