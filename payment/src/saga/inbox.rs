//! Coalescing inbox for shard updates. Keeps only the latest tasks of each reservation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::types::saga::{SagaTasks, Task};
use engine::{ReservationId, ShardId};
use tokio::sync::Notify;

/// Changes to one shard since the inbox was last drained.
#[derive(Debug, Default)]
pub(super) struct ShardUpdate {
    /// Whether this node stopped leading the shard. Applies before the other fields.
    pub(super) leader_lost: bool,
    /// Whether this node became the leader. If so, `changed` holds all tasks of the shard.
    pub(super) leader_elected: bool,
    /// Complete task list of each changed reservation.
    pub(super) changed: BTreeMap<ReservationId, Vec<Task>>,
}

/// Inbox of the saga actor. Sending never blocks, and its size is bounded by the number of live reservations.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    updates: Mutex<BTreeMap<ShardId, ShardUpdate>>,
    notify: Notify,
}

impl Inbox {
    pub(super) fn on_leader_elected(&self, shard: ShardId, tasks: Vec<Task>) {
        let mut changed = BTreeMap::<_, Vec<Task>>::new();
        tasks.into_iter().for_each(|task| changed.entry(task.reservation).or_default().push(task));
        self.modify(shard, |update| {
            *update = ShardUpdate { leader_lost: update.leader_lost, leader_elected: true, changed }
        });
    }

    pub(super) fn update_tasks(&self, shard: ShardId, changed: Vec<SagaTasks>) {
        let changed = changed.into_iter().map(|saga| (saga.reservation, saga.tasks));
        self.modify(shard, |update| update.changed.extend(changed));
    }

    pub(super) fn on_leader_lost(&self, shard: ShardId) {
        self.modify(shard, |update| {
            *update = ShardUpdate { leader_lost: true, leader_elected: false, changed: BTreeMap::new() }
        });
    }

    fn modify(&self, shard: ShardId, modify: impl FnOnce(&mut ShardUpdate)) {
        modify(self.lock().entry(shard).or_default());
        self.notify.notify_one();
    }

    /// Waits until there are updates, then removes and returns all of them.
    pub(super) async fn recv(&self) -> BTreeMap<ShardId, ShardUpdate> {
        loop {
            let updates = std::mem::take(&mut *self.lock());
            if !updates.is_empty() {
                return updates;
            }
            self.notify.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ShardId, ShardUpdate>> {
        self.updates.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
