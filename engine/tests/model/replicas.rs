//! Two replicas of one shard. The first applies one command at a time and is sometimes reloaded from its
//! snapshot. The second applies the same commands in larger batches and never restarts.

use engine::{Batch, Event, Fingerprint, Loader, Outcome, Proposal, Shard};

use super::names::SHARD;
use super::reference::Sent;
use super::resolve::SECRET;

/// The outcomes and events of some commands.
#[derive(Default)]
pub(crate) struct Came {
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) events: Vec<Event>,
}

/// The result of a check, with a description of the mismatch on failure.
pub(crate) type Verdict = Result<(), String>;

pub(crate) struct Replicas {
    pub(crate) first: Shard,
    second: Shard,
    /// The commands that only the first replica has applied. They share one time and one rules version.
    behind: Option<Batch>,
    /// The first replica's results for `pending`.
    came: Came,
}

impl Replicas {
    pub(crate) fn new() -> Replicas {
        let shard = || Shard::new(SHARD);
        Replicas { first: shard(), second: shard(), behind: None, came: Came::default() }
    }

    /// Applies the requests to the first replica as one batch and queues them for the second. If their time
    /// or rules version differs from the queued batch, the second replica catches up first.
    pub(crate) fn apply(&mut self, sent: &[Sent]) -> Result<Came, String> {
        let (now, rules) = (sent[0].now, sent[0].rules);
        let time = now.max(self.first.now());
        let joins = |batch: &Batch| (batch.now, batch.rules) == (time, rules);
        if !self.behind.as_ref().is_some_and(joins) {
            self.catch_up()?;
        }
        let proposals = sent.iter().map(proposal).collect::<Vec<_>>();
        let came = apply(&mut self.first, Batch { now, rules, proposals: proposals.clone() });
        let behind = self.behind.get_or_insert(Batch { now: time, rules, proposals: Vec::new() });
        behind.proposals.extend(proposals);
        self.came.outcomes.extend(came.outcomes.iter().cloned());
        self.came.events.extend(came.events.iter().cloned());
        Ok(came)
    }

    /// Applies the queued batch to the second replica and checks that both replicas agree.
    pub(crate) fn catch_up(&mut self) -> Verdict {
        let Some(batch) = self.behind.take() else { return Ok(()) };
        let (came, expected) = (apply(&mut self.second, batch), std::mem::take(&mut self.came));
        equal("outcomes of separate and combined batches", &expected.outcomes, &came.outcomes)?;
        equal("events of separate and combined batches", &expected.events, &came.events)?;
        equal("hash after separate and combined batches", &self.first.hash(), &self.second.hash())
    }

    /// Checks that the first replica survives a snapshot round trip. If `replace` is set, continues with the
    /// loaded copy.
    pub(crate) fn reload(&mut self, goes_on: bool) -> Verdict {
        let loaded = loaded(&self.first)?;
        equal("hash before and after a reload", &self.first.hash(), &loaded.hash())?;
        if goes_on {
            equal("recomputed and incremental hash", &loaded.recomputed_hash(), &loaded.hash())?;
            let (before, after) = (self.first.tasks(None), loaded.tasks(None));
            let (before, after) = (before.collect::<Vec<_>>(), after.collect::<Vec<_>>());
            equal("tasks before and after a reload", &before, &after)?;
            equal("alarms before and after a reload", &self.first.alarms(), &loaded.alarms())?;
            self.first = loaded;
        }
        Ok(())
    }
}

pub(crate) fn equal<T: PartialEq + std::fmt::Debug>(what: &str, expected: &T, is: &T) -> Verdict {
    if expected == is {
        Ok(())
    } else {
        Err(format!("mismatch in {what}\n  expected {expected:?}\n  actual   {is:?}"))
    }
}

fn loaded(shard: &Shard) -> Result<Shard, String> {
    let mut loader = Loader::new(SHARD);
    for chunk in shard.capture().chunks() {
        loader.feed(&chunk).map_err(|error| format!("failed to load a snapshot chunk: {error}"))?;
    }
    loader.finish().map_err(|error| format!("failed to finish loading a snapshot: {error}"))
}

fn apply(shard: &mut Shard, batch: Batch) -> Came {
    let mut came = Came::default();
    shard.apply(&batch, &mut came.outcomes, &mut came.events);
    // Drain the change lists. They are not part of the replicated state and are not checked here.
    let _ = (shard.touched(), shard.take_changed_tasks());
    came
}

fn proposal(sent: &Sent) -> Proposal {
    let key = sent.key.as_ref().map(|scope| Fingerprint::of(&SECRET, scope, &sent.command));
    Proposal { command: sent.command.clone(), key, not_after: sent.not_after }
}
