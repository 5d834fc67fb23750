//! A shard's access tasks: the pending queue shuffles and steps of draws (lotteries). The shard's inventory
//! actor publishes them while this node leads.

use engine::Shard;
use engine::access::AccessTask;
use raft::types::LogId;
use tokio::sync::watch;

/// The receiving end of a shard's access tasks. The list is empty unless this node leads the shard.
pub(crate) struct PublishedAccess {
    pub(super) tasks: watch::Receiver<Vec<AccessTask>>,
}

/// The inventory actor's end of [`PublishedAccess`].
#[derive(Default)]
pub(crate) struct AccessPublisher {
    tasks: watch::Sender<Vec<AccessTask>>,
    /// The last applied entry when the tasks were published.
    tasks_at: Option<LogId>,
}

impl AccessPublisher {
    pub(crate) fn subscribe(&self) -> PublishedAccess {
        PublishedAccess { tasks: self.tasks.subscribe() }
    }

    /// Publishes the tasks of `engine`. `applied` is its last applied log entry, or `None` if this node does
    /// not lead. Wakes the driver only if the tasks changed.
    pub(crate) fn publish(&mut self, engine: &Shard, applied: Option<LogId>) {
        if self.tasks_at != applied {
            self.tasks_at = applied;
            let tasks = applied.map_or_else(Vec::new, |_| engine.access_tasks());
            if *self.tasks.borrow() != tasks {
                self.tasks.send_replace(tasks);
            }
        }
    }
}
