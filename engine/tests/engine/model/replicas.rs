//! Two replicas of one shard, which must always agree. The first, `unbatched`, applies commands as they
//! arrive and is sometimes reloaded from its snapshot. The second, `batched`, applies the same commands in
//! larger batches and never restarts.

use engine::{ApplyOutcome, Batch, Command, IdempotencyFingerprint, Proposal, Refusal, Shard, UnixMillis};

use super::fixtures::SHARD;
use super::past_refusals::PastRefusals;
use super::reference::Request;
use crate::fixtures::{ApplyOutput, SHARD_SECRET, apply_batch, load_snapshot};

/// The result of a check, with a description of the mismatch on failure.
pub(crate) type CheckResult = Result<(), String>;

pub(crate) struct Replicas {
    pub(crate) unbatched: Shard,
    batched: Shard,
    /// The commands that only the first replica has applied. They all have the same time and state machine
    /// version.
    pending_batch: Option<Batch>,
    /// The first replica's results for `pending_batch`.
    pending_results: ApplyOutput,
    past_refusals: PastRefusals,
}

impl Replicas {
    pub(crate) fn new() -> Replicas {
        let shard = || Shard::new(SHARD);
        Replicas {
            unbatched: shard(),
            batched: shard(),
            pending_batch: None,
            pending_results: ApplyOutput::default(),
            past_refusals: PastRefusals::default(),
        }
    }

    /// Applies the requests to the first replica as one batch and queues them for the second. If their time
    /// or state machine version differs from the queued batch, the second replica catches up first.
    pub(crate) fn apply(&mut self, requests: &[Request]) -> Result<ApplyOutput, String> {
        self.apply_at(requests[0].now, requests[0].state_machine_version, requests)
    }

    /// Like [`Replicas::apply`], but the batch may be empty.
    pub(crate) fn apply_at(
        &mut self,
        now: UnixMillis,
        state_machine_version: u16,
        requests: &[Request],
    ) -> Result<ApplyOutput, String> {
        let time = now.max(self.unbatched.now());
        let can_join =
            |batch: &Batch| (batch.now, batch.state_machine_version) == (time, state_machine_version);
        if !self.pending_batch.as_ref().is_some_and(can_join) {
            self.flush_pending_batch()?;
        }
        let proposals = requests.iter().map(to_proposal).collect::<Vec<_>>();
        self.past_refusals.before_batch(&mut self.unbatched, &proposals);
        let applied = apply_and_drain_changes(
            &mut self.unbatched,
            Batch { now, state_machine_version, proposals: proposals.clone() },
        );
        self.past_refusals.check(&self.unbatched)?;
        // A leader proposes a batch whenever a timer deadline is due. If a deadline were still due after the
        // batch, the leader would propose batches forever. After a restore, a command can leave one due: it can
        // end the grace period of a payment whose own deadline has passed.
        let may_be_due = self.unbatched.restore_id() != 0 && !requests.is_empty();
        if let Some(deadline) =
            self.unbatched.next_deadline().filter(|&deadline| deadline <= time && !may_be_due)
        {
            return Err(format!("the next deadline, {deadline:?}, is not after the batch at {time:?}"));
        }
        let pending = self.pending_batch.get_or_insert(Batch {
            now: time,
            state_machine_version,
            proposals: Vec::new(),
        });
        pending.proposals.extend(proposals);
        self.pending_results.outcomes.extend(applied.outcomes.iter().cloned());
        self.pending_results.events.extend(applied.events.iter().cloned());
        Ok(applied)
    }

    /// Restores both replicas from the first one's snapshot, and applies the new leader's first batch at `now`.
    pub(crate) fn restore_backup(&mut self, now: UnixMillis, is_paused: bool) -> Result<ApplyOutput, String> {
        self.flush_pending_batch()?;
        let backup: Vec<_> = self.unbatched.snapshot().chunks().collect();
        // The follower is restored with the opposite option, because only the leader's may count.
        for (replica, is_paused) in [(&mut self.unbatched, is_paused), (&mut self.batched, !is_paused)] {
            *replica =
                load_snapshot(SHARD, &backup).map_err(|error| format!("failed to load a backup: {error}"))?;
            replica.mark_restored(is_paused);
        }
        self.check_snapshot_round_trip(true)?;
        let (state_machine_version, hash) =
            (self.unbatched.state_machine_version(), self.unbatched.state_hash());
        let early =
            Batch { now, state_machine_version, proposals: vec![Proposal::new(Command::ResumeShard)] };
        let outcomes = apply_and_drain_changes(&mut self.unbatched, early).outcomes;
        check_eq(
            "outcome and hash before the new identity",
            &(vec![ApplyOutcome::Refused(Refusal::NotReady)], hash),
            &(outcomes, self.unbatched.state_hash()),
        )?;
        let init = self.unbatched.init_commands([9; 16], &[]).into_iter().map(|command| Request {
            now,
            state_machine_version,
            command,
            scoped_key: None,
            not_after: UnixMillis::NEVER,
        });
        let applied = self.apply(&init.collect::<Vec<_>>())?;
        self.flush_pending_batch().map(|()| applied)
    }

    /// Applies the queued batch to the second replica and checks that both replicas agree.
    pub(crate) fn flush_pending_batch(&mut self) -> CheckResult {
        let Some(batch) = self.pending_batch.take() else { return Ok(()) };
        let (applied, expected) =
            (apply_and_drain_changes(&mut self.batched, batch), std::mem::take(&mut self.pending_results));
        check_eq("outcomes of separate and combined batches", &expected.outcomes, &applied.outcomes)?;
        check_eq("events of separate and combined batches", &expected.events, &applied.events)?;
        let deadlines = (self.unbatched.next_deadline(), self.batched.next_deadline());
        check_eq("next deadline after separate and combined batches", &deadlines.0, &deadlines.1)?;
        check_eq(
            "hash after separate and combined batches",
            &self.unbatched.state_hash(),
            &self.batched.state_hash(),
        )
    }

    /// Checks that the first replica survives a snapshot round trip. If `keep_loaded` is set, continues with
    /// the loaded copy.
    pub(crate) fn check_snapshot_round_trip(&mut self, keep_loaded: bool) -> CheckResult {
        let loaded = load_snapshot(SHARD, self.unbatched.snapshot().chunks());
        let loaded = loaded.map_err(|error| format!("failed to load a snapshot: {error}"))?;
        check_eq("hash before and after a reload", &self.unbatched.state_hash(), &loaded.state_hash())?;
        check_eq(
            "next deadline before and after a reload",
            &self.unbatched.next_deadline(),
            &loaded.next_deadline(),
        )?;
        if keep_loaded {
            check_eq(
                "recomputed and incremental hash",
                &loaded.recompute_state_hash(),
                &loaded.state_hash(),
            )?;
            let (before, after) = (self.unbatched.payment_tasks(None), loaded.payment_tasks(None));
            let (before, after) = (before.collect::<Vec<_>>(), after.collect::<Vec<_>>());
            check_eq("tasks before and after a reload", &before, &after)?;
            check_eq("alarms before and after a reload", &self.unbatched.alarms(), &loaded.alarms())?;
            self.unbatched = loaded;
        }
        Ok(())
    }
}

pub(crate) fn check_eq<T: PartialEq + std::fmt::Debug>(
    subject: &str,
    expected: &T,
    actual: &T,
) -> CheckResult {
    if expected == actual {
        Ok(())
    } else {
        Err(format!("mismatch in {subject}\n  expected {expected:?}\n  actual   {actual:?}"))
    }
}

fn apply_and_drain_changes(shard: &mut Shard, batch: Batch) -> ApplyOutput {
    let applied = apply_batch(shard, &batch);
    // Discard the shard's lists of changed products and payment tasks, which this test does not check. They
    // are not replicated.
    let _ = (shard.take_changed_products(), shard.take_changed_tasks());
    applied
}

fn to_proposal(request: &Request) -> Proposal {
    let key_fingerprint = request
        .scoped_key
        .as_ref()
        .map(|scoped_key| IdempotencyFingerprint::new(&SHARD_SECRET, scoped_key, &request.command));
    Proposal { command: request.command.clone(), key_fingerprint, not_after: request.not_after }
}
