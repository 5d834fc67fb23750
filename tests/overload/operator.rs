//! Polls the cluster status during the load, as an operator would.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use cluster::{Api, NODES};

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// A handle to the polling task.
pub(crate) struct Operator {
    closing: Arc<AtomicBool>,
    looking: JoinHandle<Looks>,
}

/// The results of the status requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Looks {
    pub(crate) answered: u64,
    pub(crate) unanswered: u64,
    pub(crate) longest: Duration,
}

impl Operator {
    /// Starts polling the nodes in turn.
    pub(crate) fn begin(api: Api) -> Operator {
        let closing = Arc::new(AtomicBool::new(false));
        let looking = tokio::spawn(look(api, Arc::clone(&closing)));
        Operator { closing, looking }
    }

    /// Stops polling and returns the results.
    pub(crate) async fn end(self) -> Looks {
        self.closing.store(true, Relaxed);
        self.looking.await.expect("polling task does not panic")
    }
}

async fn look(api: Api, closing: Arc<AtomicBool>) -> Looks {
    let mut looks = Looks::default();
    for node in NODES.into_iter().cycle() {
        if closing.load(Relaxed) {
            break;
        }
        let asked = Instant::now();
        let shards = api.shards(node).await;
        looks.longest = looks.longest.max(asked.elapsed());
        // A response in which a shard has no leader counts as a failure.
        let is_good = shards.is_some_and(|shards| shards.iter().all(|shard| shard.leader.is_some()));
        looks.answered += u64::from(is_good);
        looks.unanswered += u64::from(!is_good);
        tokio::time::sleep(LOOK_EVERY).await;
    }
    looks
}
