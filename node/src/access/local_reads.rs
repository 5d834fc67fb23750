//! Answers queries from the local replica, so that waiting buyers cost the leader nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use engine::{Query, Refusal, ShardId, ShardResponse};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::Semaphore;

use crate::Node;
use crate::failover::leadership;
use crate::replica::Replica;
use crate::shard::clock::ClockReading;

/// Maximum queries in a shard's inbox, which limits the delay that they cause a commit to about a millisecond.
/// Further callers wait outside the inbox.
const QUEUED_MAX: usize = 1_024;
/// Maximum committed entries that a replica has not applied while it answers queries.
const LAG_ENTRIES_MAX: u64 = 256;
/// Interval between checks that the replica is current. A check takes several locks.
const CHECK_INTERVAL_MS: u64 = 100;

pub(crate) struct LocalReads {
    queued: Arc<Semaphore>,
    is_current: AtomicBool,
    /// When `is_current` expires, as [`ClockReading::boot_ms`].
    next_check_ms: AtomicU64,
}

impl Default for LocalReads {
    fn default() -> LocalReads {
        let (is_current, next_check_ms) = Default::default();
        LocalReads { queued: Arc::new(Semaphore::new(QUEUED_MAX)), is_current, next_check_ms }
    }
}

impl Node {
    /// Answers `query` from the local replica, which may lack the latest writes. Returns `None` if the replica
    /// may be far behind, because it is out of contact with a leader or still catching up.
    pub async fn local_query(&self, shard: ShardId, query: Query) -> Option<Result<ShardResponse, Refusal>> {
        let replica = self.replicas.get(usize::from(shard.0))?;
        let (reads, now_ms) = (&replica.local_reads, ClockReading::now().boot_ms);
        if now_ms >= reads.next_check_ms.load(Ordering::Acquire) {
            reads.is_current.store(self.is_current(replica), Ordering::Relaxed);
            reads.next_check_ms.store(now_ms + CHECK_INTERVAL_MS, Ordering::Release);
        }
        if !reads.is_current.load(Ordering::Relaxed) || query.required_rules() > replica.stats.active_rules()
        {
            return None;
        }
        // The queued closure owns the permit, so the limit also holds for callers that stop waiting.
        let permit = Arc::clone(&reads.queued).acquire_owned().await.ok()?;
        let read = replica.inbox.inspect(move |core| {
            drop(permit);
            core.engine().query(&query)
        });
        read.await
    }

    fn is_current(&self, replica: &Replica) -> bool {
        let (leader, committed) = {
            let metrics = replica.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.current_leader, metrics.cluster_committed)
        };
        let (Some(leader), Some(committed)) = (leader, committed) else { return false };
        let is_in_contact = if leader == self.config.node {
            leadership::group_status(&replica.raft, self.config.timing.election_max * 2).is_leader
        } else {
            self.peers.connected_nodes().contains(&leader)
        };
        is_in_contact && committed.index <= replica.stats.applied_index() + LAG_ENTRIES_MAX
    }
}
