//! Coalescing queue of payment tasks for the shards that this node leads.
//!
//! Tasks are derived from replicated state, so the queue is not durable. A new leader publishes all of a
//! shard's tasks, then incremental updates, and clears them when its term ends. A slow consumer sees only the
//! latest tasks of each reservation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::saga::{SagaTasks, Task};
use engine::{ReservationId, ShardId};
use tokio::sync::Notify;

/// Changes to one shard's tasks since the last [`PaymentTaskQueue::take`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct News {
    /// Whether the shard's earlier tasks must be discarded, because this node gained or lost leadership.
    pub afresh: bool,
    /// Whether this node leads the shard.
    pub leads: bool,
    /// The complete task list of each changed reservation. At most one entry per open saga.
    pub sagas: BTreeMap<ReservationId, Vec<Task>>,
}

/// A node's pending payment task updates, by shard.
#[derive(Debug, Default)]
pub struct Desk {
    news: Mutex<BTreeMap<ShardId, News>>,
    laid: Notify,
}

impl Desk {
    /// Waits for updates and takes them all. Cancel safe. Supports one consumer at a time.
    pub async fn take(&self) -> BTreeMap<ShardId, News> {
        loop {
            let laid = self.laid.notified();
            let news = std::mem::take(&mut *self.news());
            if !news.is_empty() {
                return news;
            }
            laid.await;
        }
    }

    /// Replaces all tasks of `shard`. Called when this node becomes its leader.
    pub(crate) fn lay_out(&self, shard: ShardId, all: impl Iterator<Item = SagaTasks>) {
        let sagas = all.map(|saga| (saga.reservation, saga.tasks)).collect();
        self.news().insert(shard, News { afresh: true, leads: true, sagas });
        self.laid.notify_one();
    }

    /// Replaces the tasks of the reservations in `changed`.
    pub(crate) fn lay(&self, shard: ShardId, changed: Vec<SagaTasks>) {
        if changed.is_empty() {
            return;
        }
        let mut all = self.news();
        let news = all.entry(shard).or_insert_with(|| News { leads: true, ..News::default() });
        news.sagas.extend(changed.into_iter().map(|saga| (saga.reservation, saga.tasks)));
        drop(all);
        self.laid.notify_one();
    }

    /// Drops all tasks of `shard`. Called when this node stops leading it.
    pub(crate) fn clear(&self, shard: ShardId) {
        self.news().insert(shard, News { afresh: true, ..News::default() });
        self.laid.notify_one();
    }

    fn news(&self) -> MutexGuard<'_, BTreeMap<ShardId, News>> {
        self.news.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn saga(number: u64) -> SagaTasks {
        SagaTasks { reservation: ReservationId::new(SHARD, 0, number), tasks: Vec::new() }
    }

    fn reservations(news: &News) -> Vec<ReservationId> {
        news.sagas.keys().copied().collect()
    }

    #[tokio::test]
    async fn what_changes_adds_up_until_it_is_taken() {
        let desk = Desk::default();
        desk.lay_out(SHARD, [saga(1)].into_iter());
        desk.lay(SHARD, vec![saga(2), saga(1)]);
        let news = desk.take().await.remove(&SHARD).expect("updates for the shard");
        assert!(news.afresh && news.leads);
        assert_eq!(reservations(&news), [saga(1).reservation, saga(2).reservation]);
        desk.lay(SHARD, vec![saga(3)]);
        let news = desk.take().await.remove(&SHARD).expect("updates for the shard");
        assert!(!news.afresh && news.leads);
        assert_eq!(reservations(&news), [saga(3).reservation]);
    }

    #[tokio::test]
    async fn a_leadership_that_ends_takes_its_tasks_along() {
        let desk = Desk::default();
        desk.lay_out(SHARD, [saga(1)].into_iter());
        desk.clear(SHARD);
        assert_eq!(desk.take().await[&SHARD], News { afresh: true, ..News::default() });
    }

    #[tokio::test]
    async fn a_taker_that_waits_is_woken() {
        let desk = std::sync::Arc::new(Desk::default());
        let taker = tokio::spawn({
            let desk = std::sync::Arc::clone(&desk);
            async move { desk.take().await.len() }
        });
        tokio::task::yield_now().await;
        desk.lay(SHARD, vec![saga(1)]);
        assert_eq!(taker.await.expect("consumer completes"), 1);
    }
}
