//! The table of the payment tasks (operations at the payment provider) that this node runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use engine::types::saga::{PaymentTask, PaymentTaskStep};
use engine::{OrderId, RefundId, ReservationId, ShardId, UnixMillis};

use super::phase::PaymentPhase;
use super::task_entry::TaskEntry;

/// Identifies a job: one payment attempt, refund or order sync. A job runs as a series of tasks. A
/// reservation can have several jobs at once. For example, a declined payment attempt is cancelled while the
/// next attempt runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobId {
    pub(super) shard: ShardId,
    pub(super) reservation: ReservationId,
    kind: JobKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum JobKind {
    PaymentAttempt(u8),
    /// A read of the order's refunds and disputes from the provider.
    OrderSync(OrderId),
    Refund(RefundId),
}

impl JobId {
    const MIN: JobId =
        JobId { shard: ShardId(0), reservation: ReservationId([0; 16]), kind: JobKind::PaymentAttempt(0) };

    pub(super) fn for_task(shard: ShardId, task: &PaymentTask) -> JobId {
        let kind = match &task.step {
            PaymentTaskStep::Refund { refund, .. }
            | PaymentTaskStep::FindRefund { refund, .. }
            | PaymentTaskStep::Recheck { refund: Some(refund), .. } => JobKind::Refund(*refund),
            PaymentTaskStep::Sync { order, .. } => JobKind::OrderSync(*order),
            _ => JobKind::PaymentAttempt(task.attempt),
        };
        JobId { shard, reservation: task.reservation, kind }
    }

    /// Returns the range that covers all jobs of the reservations from `first` to `last`.
    pub(super) fn range_for_reservations(
        shard: ShardId,
        first: ReservationId,
        last: ReservationId,
    ) -> RangeInclusive<JobId> {
        let min = JobId { shard, reservation: first, kind: JobKind::PaymentAttempt(0) };
        let max = JobId { shard, reservation: last, kind: JobKind::Refund(RefundId([0xff; 16])) };
        min..=max
    }
}

/// The tasks by job, with an index by phase and age.
#[derive(Debug, Default)]
pub(super) struct TaskTable {
    by_job: BTreeMap<JobId, TaskEntry>,
    by_age: BTreeSet<(PaymentPhase, UnixMillis, JobId)>,
    /// The number of tasks that only poll a succeeded refund, in case the buyer's bank rejects it later.
    refund_recheck_count: usize,
}

impl TaskTable {
    pub(super) fn insert(&mut self, job: JobId, entry: TaskEntry) {
        self.remove(&job);
        self.refund_recheck_count += usize::from(entry.is_refund_recheck());
        self.by_age.extend(age_key(job, &entry));
        self.by_job.insert(job, entry);
    }

    pub(super) fn remove(&mut self, job: &JobId) -> Option<TaskEntry> {
        let entry = self.by_job.remove(job)?;
        self.refund_recheck_count -= usize::from(entry.is_refund_recheck());
        if let Some(age_key) = age_key(*job, &entry) {
            self.by_age.remove(&age_key);
        }
        Some(entry)
    }

    pub(super) fn get(&self, job: &JobId) -> Option<&TaskEntry> {
        self.by_job.get(job)
    }

    pub(super) fn jobs_in_range(&self, range: RangeInclusive<JobId>) -> impl Iterator<Item = JobId> {
        self.by_job.range(range).map(|(job, _)| *job)
    }

    /// Returns the number of tasks, excluding refund rechecks.
    pub(super) fn task_count(&self) -> usize {
        self.by_job.len() - self.refund_recheck_count
    }

    pub(super) fn refund_recheck_count(&self) -> usize {
        self.refund_recheck_count
    }

    /// Returns the shard and start time (on that shard's clock) of the oldest task in `phase`.
    pub(super) fn oldest_task_start(&self, phase: PaymentPhase) -> Option<(ShardId, UnixMillis)> {
        let (first_phase, started_at, job) =
            self.by_age.range((phase, UnixMillis(0), JobId::MIN)..).next()?;
        (*first_phase == phase).then_some((job.shard, *started_at))
    }
}

fn age_key(job: JobId, entry: &TaskEntry) -> Option<(PaymentPhase, UnixMillis, JobId)> {
    let phase = PaymentPhase::for_task(&entry.task)?;
    // The shard records no start time for a `Sync` task, so the task's age counts from when this node
    // received it.
    let started_at = if phase == PaymentPhase::Sync { entry.received_at } else { entry.task.step_started_at };
    Some((phase, started_at, job))
}
