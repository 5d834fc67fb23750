//! Polls the cluster status during the load, as an operator would.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use cluster::{Api, NODES};
use tokio::task::JoinHandle;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A handle to the polling task.
pub(crate) struct StatusPoller {
    stopping: Arc<AtomicBool>,
    task: JoinHandle<PollStats>,
}

/// The results of the status requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct PollStats {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    pub(crate) latency_max: Duration,
}

impl StatusPoller {
    /// Starts polling the nodes in turn.
    pub(crate) fn start(api: Api) -> StatusPoller {
        let stopping = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(poll(api, Arc::clone(&stopping)));
        StatusPoller { stopping, task }
    }

    /// Stops polling and returns the results.
    pub(crate) async fn stop(self) -> PollStats {
        self.stopping.store(true, Relaxed);
        self.task.await.expect("polling task does not panic")
    }
}

async fn poll(api: Api, stopping: Arc<AtomicBool>) -> PollStats {
    let mut stats = PollStats::default();
    for node in NODES.into_iter().cycle() {
        if stopping.load(Relaxed) {
            break;
        }
        let sent_at = Instant::now();
        let shards = api.shards(node).await;
        stats.latency_max = stats.latency_max.max(sent_at.elapsed());
        // A response in which a shard has no leader counts as a failure.
        let is_healthy = shards.is_some_and(|shards| shards.iter().all(|shard| shard.leader.is_some()));
        stats.succeeded += u64::from(is_healthy);
        stats.failed += u64::from(!is_healthy);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    stats
}
