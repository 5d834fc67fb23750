//! Table of the tasks on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use engine::{LogTime, ShardId};

use super::entry::Entry;
use super::job::Job;
use super::leg::Leg;

/// Task entries by job, with a count of refund rechecks and an index by phase and age.
#[derive(Debug, Default)]
pub(super) struct Entries {
    by_job: BTreeMap<Job, Entry>,
    by_age: BTreeSet<(Leg, LogTime, Job)>,
    rechecks: usize,
}

impl Entries {
    pub(super) fn insert(&mut self, job: Job, entry: Entry) {
        self.remove(&job);
        self.rechecks += usize::from(entry.is_recheck());
        self.by_age.extend(age(job, &entry));
        self.by_job.insert(job, entry);
    }

    pub(super) fn remove(&mut self, job: &Job) -> Option<Entry> {
        let entry = self.by_job.remove(job)?;
        self.rechecks -= usize::from(entry.is_recheck());
        if let Some(age) = age(*job, &entry) {
            self.by_age.remove(&age);
        }
        Some(entry)
    }

    pub(super) fn get(&self, job: &Job) -> Option<&Entry> {
        self.by_job.get(job)
    }

    pub(super) fn jobs(&self, range: RangeInclusive<Job>) -> impl Iterator<Item = Job> {
        self.by_job.range(range).map(|(job, _)| *job)
    }

    /// Returns the number of tasks, excluding refund rechecks.
    pub(super) fn to_be_done(&self) -> usize {
        self.by_job.len() - self.rechecks
    }

    pub(super) fn rechecks(&self) -> usize {
        self.rechecks
    }

    /// Returns the shard and start time (in that shard's log time) of the oldest task in `phase`.
    pub(super) fn oldest(&self, leg: Leg) -> Option<(ShardId, LogTime)> {
        let (of, since, job) = self.by_age.range((leg, LogTime(0), Job::FIRST)..).next()?;
        (*of == leg).then_some((job.shard, *since))
    }
}

fn age(job: Job, entry: &Entry) -> Option<(Leg, LogTime, Job)> {
    Leg::of(&entry.task).map(|leg| (leg, entry.task.since, job))
}
