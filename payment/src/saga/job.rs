//! Stable identity of a payment attempt or refund across its successive tasks.

use engine::types::saga::{Task, TaskStep};
use engine::{RefundId, ReservationId, ShardId};

/// Identifies a payment attempt or a refund. A reservation can have several at once: a declined attempt is
/// cancelled while the next one runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobId {
    pub(super) shard: ShardId,
    pub(super) reservation: ReservationId,
    kind: JobKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum JobKind {
    Attempt(u8),
    Refund(RefundId),
}

impl JobId {
    /// The smallest id in sort order.
    pub(super) const MIN: JobId =
        JobId { shard: ShardId(0), reservation: ReservationId([0; 16]), kind: JobKind::Attempt(0) };

    /// Returns the job that `task` belongs to.
    pub(super) fn for_task(shard: ShardId, task: &Task) -> JobId {
        let kind = match &task.step {
            TaskStep::Refund { refund, .. } | TaskStep::Recheck { refund: Some(refund), .. } => {
                JobKind::Refund(*refund)
            }
            _ => JobKind::Attempt(task.attempt),
        };
        JobId { shard, reservation: task.reservation, kind }
    }

    /// Returns the range that covers all jobs of the reservations from `first` to `last`.
    pub(super) fn range(
        shard: ShardId,
        first: ReservationId,
        last: ReservationId,
    ) -> std::ops::RangeInclusive<JobId> {
        let min = JobId { shard, reservation: first, kind: JobKind::Attempt(0) };
        let max = JobId { shard, reservation: last, kind: JobKind::Refund(RefundId([0xff; 16])) };
        min..=max
    }
}
