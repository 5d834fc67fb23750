//! Stable identity of a payment attempt or refund across its successive tasks.

use engine::vocabulary::saga::{Step, Task};
use engine::{RefundId, ReservationId, ShardId};

/// Identifies a payment attempt or a refund. A reservation can have several at once: a declined attempt is
/// cancelled while the next one runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Job {
    pub(super) shard: ShardId,
    pub(super) reservation: ReservationId,
    matter: Matter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Matter {
    Try(u8),
    Refund(RefundId),
}

impl Job {
    /// The smallest id in sort order.
    pub(super) const FIRST: Job =
        Job { shard: ShardId(0), reservation: ReservationId([0; 16]), matter: Matter::Try(0) };

    /// Returns the job that `task` belongs to.
    pub(super) fn of(shard: ShardId, task: &Task) -> Job {
        let matter = match &task.step {
            Step::Refund { refund, .. } | Step::Recheck { refund: Some(refund), .. } => {
                Matter::Refund(*refund)
            }
            _ => Matter::Try(task.attempt),
        };
        Job { shard, reservation: task.reservation, matter }
    }

    /// Returns the range that covers all jobs of the reservations from `first` to `last`.
    pub(super) fn range(
        shard: ShardId,
        first: ReservationId,
        last: ReservationId,
    ) -> std::ops::RangeInclusive<Job> {
        let least = Job { shard, reservation: first, matter: Matter::Try(0) };
        let most = Job { shard, reservation: last, matter: Matter::Refund(RefundId([0xff; 16])) };
        least..=most
    }
}
