//! Coalescing queue of payment tasks for the shards that this node leads. A task is work with the payment
//! provider, such as a capture or refund, that a reservation's payment saga needs.
//!
//! Tasks are derived from replicated state, so the queue is not durable. A new leader first publishes all of
//! a shard's tasks and then publishes only changes. It clears the tasks when its term ends. A slow consumer
//! sees only the latest tasks of each reservation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::saga::{PaymentTask, SagaTasks};
use engine::{ReservationId, ShardId};
use tokio::sync::Notify;

/// Changes to one shard's tasks since the last [`PaymentTaskQueue::take`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskUpdates {
    /// Whether the shard's earlier tasks must be discarded, because this node gained or lost leadership.
    pub is_reset: bool,
    /// Whether this node leads the shard.
    pub is_leader: bool,
    /// The complete task list of each reservation whose tasks have changed.
    pub tasks_by_reservation: BTreeMap<ReservationId, Vec<PaymentTask>>,
}

/// A node's pending payment task updates, by shard.
#[derive(Debug, Default)]
pub struct PaymentTaskQueue {
    pending_updates: Mutex<BTreeMap<ShardId, TaskUpdates>>,
    notify: Notify,
}

impl PaymentTaskQueue {
    /// Waits for updates and takes them all. Cancel safe. Supports one consumer at a time.
    pub async fn take(&self) -> BTreeMap<ShardId, TaskUpdates> {
        loop {
            let notified = self.notify.notified();
            let pending = std::mem::take(&mut *self.lock());
            if !pending.is_empty() {
                return pending;
            }
            notified.await;
        }
    }

    /// Replaces all tasks of `shard`. Called when this node becomes its leader.
    pub fn reset(&self, shard: ShardId, tasks: impl Iterator<Item = SagaTasks>) {
        let tasks_by_reservation = tasks.map(|saga| (saga.reservation, saga.tasks)).collect();
        self.lock().insert(shard, TaskUpdates { is_reset: true, is_leader: true, tasks_by_reservation });
        self.notify.notify_one();
    }

    /// Replaces the tasks of the reservations in `changed_sagas`.
    pub fn update(&self, shard: ShardId, changed_sagas: Vec<SagaTasks>) {
        if changed_sagas.is_empty() {
            return;
        }
        let mut pending = self.lock();
        let updates =
            pending.entry(shard).or_insert_with(|| TaskUpdates { is_leader: true, ..TaskUpdates::default() });
        updates
            .tasks_by_reservation
            .extend(changed_sagas.into_iter().map(|saga| (saga.reservation, saga.tasks)));
        drop(pending);
        self.notify.notify_one();
    }

    /// Drops all tasks of `shard`. Called when this node stops leading it.
    pub fn clear(&self, shard: ShardId) {
        self.lock().insert(shard, TaskUpdates { is_reset: true, ..TaskUpdates::default() });
        self.notify.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ShardId, TaskUpdates>> {
        self.pending_updates.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn saga(number: u64) -> SagaTasks {
        SagaTasks { reservation: ReservationId::new(SHARD, 0, number), tasks: Vec::new() }
    }

    fn reservations(updates: &TaskUpdates) -> Vec<ReservationId> {
        updates.tasks_by_reservation.keys().copied().collect()
    }

    #[tokio::test]
    async fn updates_coalesce_until_taken() {
        let queue = PaymentTaskQueue::default();
        queue.reset(SHARD, [saga(1)].into_iter());
        queue.update(SHARD, vec![saga(2), saga(1)]);
        let updates = queue.take().await.remove(&SHARD).expect("updates for the shard");
        assert!(updates.is_reset && updates.is_leader);
        assert_eq!(reservations(&updates), [saga(1).reservation, saga(2).reservation]);
        queue.update(SHARD, vec![saga(3)]);
        let updates = queue.take().await.remove(&SHARD).expect("updates for the shard");
        assert!(!updates.is_reset && updates.is_leader);
        assert_eq!(reservations(&updates), [saga(3).reservation]);
    }

    #[tokio::test]
    async fn losing_leadership_clears_tasks() {
        let queue = PaymentTaskQueue::default();
        queue.reset(SHARD, [saga(1)].into_iter());
        queue.clear(SHARD);
        assert_eq!(queue.take().await[&SHARD], TaskUpdates { is_reset: true, ..TaskUpdates::default() });
    }

    #[tokio::test]
    async fn update_wakes_consumer() {
        let queue = std::sync::Arc::new(PaymentTaskQueue::default());
        let consumer = tokio::spawn({
            let queue = std::sync::Arc::clone(&queue);
            async move { queue.take().await.len() }
        });
        tokio::task::yield_now().await;
        queue.update(SHARD, vec![saga(1)]);
        assert_eq!(consumer.await.expect("consumer completes"), 1);
    }
}
