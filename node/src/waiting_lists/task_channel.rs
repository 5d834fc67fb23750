//! A shard's access tasks: the pending queue shuffles and steps of draws (lotteries). The shard's inventory
//! actor publishes them while this node leads.

use engine::Shard;
use engine::waiting_lists::WaitingListTask;
use raft::types::LogId;
use tokio::sync::watch;

/// The receiving end of a shard's access tasks. The list is empty unless this node leads the shard.
pub(crate) struct WaitingListTaskReceiver {
    pub(super) tasks: watch::Receiver<Vec<WaitingListTask>>,
}

/// The inventory actor's end of [`WaitingListTaskReceiver`].
#[derive(Default)]
pub(crate) struct WaitingListTaskPublisher {
    tasks: watch::Sender<Vec<WaitingListTask>>,
    /// The last applied entry when the tasks were published.
    published_log_id: Option<LogId>,
}

impl WaitingListTaskPublisher {
    pub(crate) fn subscribe(&self) -> WaitingListTaskReceiver {
        WaitingListTaskReceiver { tasks: self.tasks.subscribe() }
    }

    /// Publishes the tasks of `engine`. `applied` is its last applied log entry, or `None` if this node does
    /// not lead. Wakes the driver only if the tasks changed.
    pub(crate) fn publish(&mut self, engine: &Shard, applied: Option<LogId>) {
        if self.published_log_id != applied {
            self.published_log_id = applied;
            let tasks = applied.map_or_else(Vec::new, |_| engine.waiting_list_tasks());
            if *self.tasks.borrow() != tasks {
                self.tasks.send_replace(tasks);
            }
        }
    }
}
