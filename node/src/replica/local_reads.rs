//! Answers queries from a replica without a leadership check, so that buyers who poll their place in a queue
//! or waitlist put no load on the leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use engine::{Query, Refusal, Shard, ShardResponse};
use openraft::async_runtime::watch::WatchReceiver;
use raft::peer::PeerPool;
use tokio::sync::Semaphore;

use crate::replica::Replica;
use crate::replica::inspect::raft_group_status;
use crate::replica::shard::clock::ClockReading;

/// Maximum number of local queries in a shard's inbox. Answering this many queries delays a commit by about a
/// millisecond. Further callers wait outside the inbox.
pub(crate) const QUEUED_QUERIES_MAX: usize = 1_024;
/// A replica stops answering queries while more than this many committed log entries are not applied.
const LAG_ENTRIES_MAX: u64 = 256;
/// How long the result of [`check_replica_current`] is reused. It is cached because the check takes several
/// locks.
const FRESHNESS_CHECK_INTERVAL_MS: u64 = 100;

pub(crate) type QueryResult = Result<ShardResponse, Refusal>;

/// One replica's limit on queued queries, and the cached result of [`check_replica_current`].
pub(crate) struct LocalReadState {
    queue_permits: Arc<Semaphore>,
    /// Whether [`crate::reads::readiness`] has found that the replica no longer follows its shard.
    pub(crate) is_frozen: AtomicBool,
    is_current: AtomicBool,
    /// When `is_current` expires, as [`ClockReading::since_boot_ms`].
    next_check_ms: AtomicU64,
}

impl Default for LocalReadState {
    fn default() -> LocalReadState {
        let (is_frozen, is_current, next_check_ms) = Default::default();
        LocalReadState {
            queue_permits: Arc::new(Semaphore::new(QUEUED_QUERIES_MAX)),
            is_frozen,
            is_current,
            next_check_ms,
        }
    }
}

/// Runs the closure `answer_queries` on the replica's state. `query_count` is the number of queries that the
/// closure answers. Returns `None` if the replica stops.
pub(crate) async fn run_queries<T: Send + 'static>(
    replica: &Replica,
    query_count: usize,
    answer_queries: impl FnOnce(&Shard) -> T + Send + 'static,
) -> Option<T> {
    // The closure stays in the inbox even if its caller stops waiting, so the closure must own the permits.
    let semaphore = Arc::clone(&replica.local_read_state.queue_permits);
    let permits = semaphore.acquire_many_owned(u32::try_from(query_count).ok()?).await.ok()?;
    let read = replica.inbox.inspect(move |core| {
        drop(permits);
        answer_queries(core.engine())
    });
    read.await
}

/// Answers `query`. Returns `None` if the query needs a state machine version that is not active yet.
pub(crate) fn answer_query(engine: &Shard, query: &Query) -> Option<QueryResult> {
    (query.required_state_machine_version() <= engine.state_machine_version()).then(|| engine.query(query))
}

/// Returns whether the replica was recently in contact with a leader and not catching up.
pub(crate) fn is_replica_current(replica: &Replica, peers: &PeerPool) -> bool {
    let read_state = &replica.local_read_state;
    let now_ms = ClockReading::now().since_boot_ms;
    if now_ms >= read_state.next_check_ms.load(Ordering::Acquire) {
        read_state.is_current.store(check_replica_current(replica, peers), Ordering::Relaxed);
        read_state.next_check_ms.store(now_ms + FRESHNESS_CHECK_INTERVAL_MS, Ordering::Release);
    }
    read_state.is_current.load(Ordering::Relaxed) && !read_state.is_frozen.load(Ordering::Relaxed)
}

fn check_replica_current(replica: &Replica, peers: &PeerPool) -> bool {
    let (leader, committed) = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        (metrics.current_leader, metrics.cluster_committed)
    };
    let (Some(leader), Some(committed)) = (leader, committed) else { return false };
    let is_in_contact = if leader == *replica.raft.node_id() {
        raft_group_status(&replica.raft).is_leader
    } else {
        peers.connected_nodes().contains(&leader)
    };
    is_in_contact && committed.index <= replica.stats.applied_index() + LAG_ENTRIES_MAX
}
