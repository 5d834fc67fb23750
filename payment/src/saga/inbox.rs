//! Coalescing inbox for shard updates. Keeps only the latest tasks of each reservation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::vocabulary::saga::{SagaTasks, Task};
use engine::{ReservationId, ShardId};
use tokio::sync::Notify;

/// Changes to one shard since the inbox was last drained.
#[derive(Debug, Default)]
pub(super) struct Mail {
    /// Whether this node stopped leading the shard. Applies before the other fields.
    pub(super) lost: bool,
    /// Whether this node became the leader. If so, `changed` holds all tasks of the shard.
    pub(super) took: bool,
    /// Complete task list of each changed reservation.
    pub(super) changed: BTreeMap<ReservationId, Vec<Task>>,
}

/// Inbox of the saga actor. Sending never blocks, and its size is bounded by the number of live reservations.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    mail: Mutex<BTreeMap<ShardId, Mail>>,
    came: Notify,
}

impl Inbox {
    pub(super) fn took(&self, shard: ShardId, tasks: Vec<Task>) {
        let mut changed = BTreeMap::<_, Vec<Task>>::new();
        tasks.into_iter().for_each(|task| changed.entry(task.reservation).or_default().push(task));
        self.tell(shard, |mail| *mail = Mail { lost: mail.lost, took: true, changed });
    }

    pub(super) fn offer(&self, shard: ShardId, changed: Vec<SagaTasks>) {
        let changed = changed.into_iter().map(|saga| (saga.reservation, saga.tasks));
        self.tell(shard, |mail| mail.changed.extend(changed));
    }

    pub(super) fn lost(&self, shard: ShardId) {
        self.tell(shard, |mail| *mail = Mail { lost: true, took: false, changed: BTreeMap::new() });
    }

    fn tell(&self, shard: ShardId, tell: impl FnOnce(&mut Mail)) {
        tell(self.locked().entry(shard).or_default());
        self.came.notify_one();
    }

    /// Waits until there are updates, then removes and returns all of them.
    pub(super) async fn mail(&self) -> BTreeMap<ShardId, Mail> {
        loop {
            let mail = std::mem::take(&mut *self.locked());
            if !mail.is_empty() {
                return mail;
            }
            self.came.notified().await;
        }
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<ShardId, Mail>> {
        self.mail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
