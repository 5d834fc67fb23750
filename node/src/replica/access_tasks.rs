//! A channel that passes a shard's pending access tasks from the shard's actor to the task runner. A
//! task shuffles a queue of buyers or performs one step of a draw.

use engine::Shard;
use engine::access::AccessTask;
use raft::types::LogId;
use tokio::sync::watch;

/// The receiving end of the channel. The task list is empty unless this node leads the shard.
pub(crate) struct AccessTaskReceiver {
    pub(crate) tasks: watch::Receiver<Vec<AccessTask>>,
}

/// The sending end of the channel. The shard's actor owns it.
#[derive(Default)]
pub(crate) struct AccessTaskPublisher {
    tasks: watch::Sender<Vec<AccessTask>>,
    /// The last applied log entry at the latest call to `publish`. `None` if this node was not the leader.
    published_log_id: Option<LogId>,
}

impl AccessTaskPublisher {
    pub(crate) fn subscribe(&self) -> AccessTaskReceiver {
        AccessTaskReceiver { tasks: self.tasks.subscribe() }
    }

    /// Publishes the pending tasks of `shard`, and wakes the receivers only if the tasks changed.
    /// `last_applied_if_leader` is the shard's last applied log entry, or `None` if this node does not lead
    /// the shard.
    pub(crate) fn publish(&mut self, shard: &Shard, last_applied_if_leader: Option<LogId>) {
        if self.published_log_id != last_applied_if_leader {
            self.published_log_id = last_applied_if_leader;
            let tasks = last_applied_if_leader.map_or_else(Vec::new, |_| shard.access_tasks());
            if *self.tasks.borrow() != tasks {
                self.tasks.send_replace(tasks);
            }
        }
    }
}
