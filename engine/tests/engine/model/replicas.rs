//! Two replicas of one shard. The first applies one command at a time and is sometimes reloaded from its
//! snapshot. The second applies the same commands in larger batches and never restarts.

use engine::{Batch, Fingerprint, LogTime, Proposal, Shard};

use super::fixtures::SHARD;
use super::reference::Request;
use crate::fixtures::{Applied, SECRET, apply_batch, load};

/// The result of a check, with a description of the mismatch on failure.
pub(crate) type CheckResult = Result<(), String>;

pub(crate) struct Replicas {
    pub(crate) first: Shard,
    second: Shard,
    /// The commands that only the first replica has applied. They share one time and one rules (state
    /// machine) version.
    pending: Option<Batch>,
    /// The first replica's results for `pending`.
    pending_results: Applied,
}

impl Replicas {
    pub(crate) fn new() -> Replicas {
        let shard = || Shard::new(SHARD);
        Replicas { first: shard(), second: shard(), pending: None, pending_results: Applied::default() }
    }

    /// Applies the requests to the first replica as one batch and queues them for the second. If their time
    /// or rules version differs from the queued batch, the second replica catches up first.
    pub(crate) fn apply(&mut self, requests: &[Request]) -> Result<Applied, String> {
        self.apply_at(requests[0].now, requests[0].rules, requests)
    }

    /// Like [`Replicas::apply`], but the batch may be empty.
    pub(crate) fn apply_at(
        &mut self,
        now: LogTime,
        rules: u16,
        requests: &[Request],
    ) -> Result<Applied, String> {
        let time = now.max(self.first.now());
        let can_join = |batch: &Batch| (batch.now, batch.rules_version) == (time, rules);
        if !self.pending.as_ref().is_some_and(can_join) {
            self.catch_up()?;
        }
        let proposals = requests.iter().map(proposal).collect::<Vec<_>>();
        let applied =
            apply(&mut self.first, Batch { now, rules_version: rules, proposals: proposals.clone() });
        // A deadline that is already due would make the leader propose batches without end.
        if let Some(deadline) = self.first.next_deadline().filter(|&deadline| deadline <= time) {
            return Err(format!("the next deadline, {deadline:?}, is not after the batch at {time:?}"));
        }
        let pending =
            self.pending.get_or_insert(Batch { now: time, rules_version: rules, proposals: Vec::new() });
        pending.proposals.extend(proposals);
        self.pending_results.outcomes.extend(applied.outcomes.iter().cloned());
        self.pending_results.events.extend(applied.events.iter().cloned());
        Ok(applied)
    }

    /// Applies the queued batch to the second replica and checks that both replicas agree.
    pub(crate) fn catch_up(&mut self) -> CheckResult {
        let Some(batch) = self.pending.take() else { return Ok(()) };
        let (applied, expected) = (apply(&mut self.second, batch), std::mem::take(&mut self.pending_results));
        check_eq("outcomes of separate and combined batches", &expected.outcomes, &applied.outcomes)?;
        check_eq("events of separate and combined batches", &expected.events, &applied.events)?;
        let deadlines = (self.first.next_deadline(), self.second.next_deadline());
        check_eq("next deadline after separate and combined batches", &deadlines.0, &deadlines.1)?;
        check_eq("hash after separate and combined batches", &self.first.hash(), &self.second.hash())
    }

    /// Checks that the first replica survives a snapshot round trip. If `keep_loaded` is set, continues with
    /// the loaded copy.
    pub(crate) fn reload(&mut self, keep_loaded: bool) -> CheckResult {
        let loaded = load(SHARD, self.first.snapshot().chunks());
        let loaded = loaded.map_err(|error| format!("failed to load a snapshot: {error}"))?;
        check_eq("hash before and after a reload", &self.first.hash(), &loaded.hash())?;
        check_eq(
            "next deadline before and after a reload",
            &self.first.next_deadline(),
            &loaded.next_deadline(),
        )?;
        if keep_loaded {
            check_eq("recomputed and incremental hash", &loaded.recomputed_hash(), &loaded.hash())?;
            let (before, after) = (self.first.tasks(None), loaded.tasks(None));
            let (before, after) = (before.collect::<Vec<_>>(), after.collect::<Vec<_>>());
            check_eq("tasks before and after a reload", &before, &after)?;
            check_eq("alarms before and after a reload", &self.first.alarms(), &loaded.alarms())?;
            self.first = loaded;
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

fn apply(shard: &mut Shard, batch: Batch) -> Applied {
    let applied = apply_batch(shard, &batch);
    // Drain the change lists. They are not part of the replicated state and are not checked here.
    let _ = (shard.take_changed_products(), shard.take_changed_tasks());
    applied
}

fn proposal(request: &Request) -> Proposal {
    let key = request.key.as_ref().map(|scope| Fingerprint::new(&SECRET, scope, &request.command));
    Proposal { command: request.command.clone(), key, not_after: request.not_after }
}
