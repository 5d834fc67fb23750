//! The access tasks and views of a shard, which its inventory actor publishes while this node leads.

use std::sync::Arc;

use engine::Shard;
use engine::access::{AccessTask, AccessView};
use raft::types::LogId;
use tokio::sync::watch;

use crate::Node;
use crate::shard::clock::ClockReading;

/// Bounds on the interval between updates of the views. An update takes one step per group, so each group adds
/// a millisecond to the interval.
const VIEWS_INTERVAL_MIN_MS: u64 = 1_000;
const VIEWS_INTERVAL_MAX_MS: u64 = 15_000;

/// Both lists are empty unless this node leads the shard.
pub(crate) struct PublishedAccess {
    pub(super) tasks: watch::Receiver<Vec<AccessTask>>,
    views: watch::Receiver<Arc<[AccessView]>>,
}

/// The inventory actor's end of [`PublishedAccess`].
#[derive(Default)]
pub(crate) struct AccessPublisher {
    tasks: watch::Sender<Vec<AccessTask>>,
    views: watch::Sender<Arc<[AccessView]>>,
    /// The last applied entry when each list was published.
    tasks_at: Option<LogId>,
    views_at: Option<LogId>,
    /// Earliest time of the next update of the views, as [`ClockReading::boot_ms`].
    next_views_ms: u64,
}

impl AccessPublisher {
    pub(crate) fn subscribe(&self) -> PublishedAccess {
        PublishedAccess { tasks: self.tasks.subscribe(), views: self.views.subscribe() }
    }

    /// Publishes the state of `engine`. `applied` is its last entry, or `None` unless this node leads. Wakes
    /// the driver only if the tasks changed.
    pub(crate) fn publish(&mut self, engine: &Shard, applied: Option<LogId>, reading: ClockReading) {
        if self.tasks_at != applied {
            self.tasks_at = applied;
            let tasks = applied.map_or_else(Vec::new, |_| engine.access_tasks());
            if *self.tasks.borrow() != tasks {
                self.tasks.send_replace(tasks);
            }
        }
        if self.views_at != applied && (applied.is_none() || reading.boot_ms >= self.next_views_ms) {
            self.views_at = applied;
            let views = applied.map_or_else(Vec::new, |_| engine.access_views());
            let interval_ms = (VIEWS_INTERVAL_MIN_MS + views.len() as u64).min(VIEWS_INTERVAL_MAX_MS);
            self.next_views_ms = reading.boot_ms + interval_ms;
            self.views.send_replace(views.into());
        }
    }
}

impl Node {
    /// Returns, for each shard in order, the groups that have a queue, a draw or a waitlist, or none unless this
    /// node leads it. The views are for metrics, and can be seconds behind the state.
    pub fn access_views(&self) -> impl Iterator<Item = Arc<[AccessView]>> {
        self.replicas.iter().map(|replica| Arc::clone(&replica.access.views.borrow()))
    }
}
