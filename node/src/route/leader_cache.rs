//! Caches what a node needs to build requests for a shard's leader: the leader's term, the secret for hashing
//! idempotency keys, and the log time.

use std::sync::PoisonError;
use std::time::Duration;

use crossbeam_utils::sync::ShardedLock;
use engine::{DurationMillis, ShardId, UnixMillis};
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::base::peer_call::{Call, call};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::leader::info::{LeaderInfo, LeaderInfoResponse};
use crate::replica::shard::request::{LeaderTerm, ShardSecret};

const FETCH_TIMEOUT: Duration = Duration::from_millis(250);

/// Time after a failed fetch during which the same node is not queried again.
const FETCH_BACKOFF: Duration = Duration::from_millis(10);

/// Lifetime of a cached entry. It limits how far request timestamps lag the leader's clock: the estimate
/// [`CachedLeader::log_time_at`] loses 100 ms in this time. With more lag, a client's retry could appear to
/// have been sent before the first try was refused. The leader would then reject the retry as a delayed
/// duplicate (see [`crate::replica::shard::duplicates::key_fence`]).
const CACHED_LEADER_TTL_MS: u64 = 50_000;

// Fetches a leader's term, its shard's current time and the secret for hashing idempotency keys.
call!(pub LeaderInfoCall = 2: () => Option<LeaderInfoResponse>);

/// A leader's term and secret, and the data to compute a lower bound on its log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CachedLeader {
    /// The leader and its term.
    pub leader_term: LeaderTerm,
    /// Secret for hashing idempotency keys.
    pub idempotency_hash_secret: ShardSecret,
    /// Log time that the leader last reported.
    reported_time: UnixMillis,
    /// Local [`ClockReading::since_boot_ms`] when that report was received.
    pub(super) received_at_ms: u64,
}

impl CachedLeader {
    pub(super) fn new(info: LeaderInfoResponse, local_time: ClockReading) -> CachedLeader {
        let LeaderInfoResponse { leader_term, now, idempotency_hash_secret } = info;
        CachedLeader {
            leader_term,
            idempotency_hash_secret,
            reported_time: now,
            received_at_ms: local_time.since_boot_ms,
        }
    }

    /// Returns a lower bound on the leader's log time at the local time `local_time`. Requests are stamped
    /// with it, and must never appear newer than they are. The leader's clock may run up to 0.1% slow, so
    /// this estimate runs 0.2% slow.
    pub fn log_time_at(&self, local_time: ClockReading) -> UnixMillis {
        let elapsed = local_time.since_boot_ms.saturating_sub(self.received_at_ms);
        self.reported_time.after(DurationMillis(elapsed - elapsed / 500))
    }
}

/// This node's view of one shard's leader.
#[derive(Debug)]
pub struct LeaderCache {
    shard: ShardId,
    pub(super) local_leader_info: watch::Receiver<Option<LeaderInfo>>,
    /// Read for each attempt on any thread, and written once for each call to the leader.
    remote_leader: ShardedLock<Option<CachedLeader>>,
    /// The node and time of the last failed fetch. A fetch holds the write lock. Concurrent callers wait for it as readers,
    /// which are all woken together.
    last_fetch_failure: tokio::sync::RwLock<Option<(NodeId, Instant)>>,
    pub(super) peers: PeerPool,
}

impl LeaderCache {
    /// Creates an empty cache. `local_leader_info` has a value while this node leads the shard.
    pub fn new(
        shard: ShardId,
        local_leader_info: watch::Receiver<Option<LeaderInfo>>,
        peers: PeerPool,
    ) -> LeaderCache {
        LeaderCache {
            shard,
            local_leader_info,
            remote_leader: ShardedLock::default(),
            last_fetch_failure: tokio::sync::RwLock::default(),
            peers,
        }
    }

    /// Returns this node's leader info if it leads the shard and is ready to serve.
    pub fn local_leader(&self, local_time: ClockReading) -> Option<CachedLeader> {
        let info = self.local_leader_info.borrow();
        let info = info.as_ref()?;
        let local_time = ClockReading {
            since_boot_ms: local_time.since_boot_ms.max(info.clock.anchored_at_boot_ms()),
            ..local_time
        };
        Some(CachedLeader::new(info.to_response(local_time), local_time))
    }

    /// Returns the info of `leader`, fetching it unless it is cached or a fetch has just failed.
    pub async fn get_or_fetch(&self, leader: NodeId) -> Option<CachedLeader> {
        let Ok(mut last_failure) = self.last_fetch_failure.try_write() else {
            drop(self.last_fetch_failure.read().await);
            return self.get(leader, ClockReading::now());
        };

        if let Some(cached) = self.get(leader, ClockReading::now()) {
            return Some(cached);
        }
        if last_failure.is_some_and(|(node, failed_at)| node == leader && failed_at.elapsed() < FETCH_BACKOFF)
        {
            return None;
        }
        let cached = self.fetch(leader).await;
        *last_failure = if cached.is_none() { Some((leader, Instant::now())) } else { None };
        cached
    }

    async fn fetch(&self, leader: NodeId) -> Option<CachedLeader> {
        let deadline = Instant::now() + FETCH_TIMEOUT;
        self.update(LeaderInfoCall::send(&self.peers, leader, self.shard, &(), deadline).await.ok()??);
        self.get(leader, ClockReading::now())
    }

    /// Returns the cached info of `leader`, unless it has expired.
    pub fn get(&self, leader: NodeId, local_time: ClockReading) -> Option<CachedLeader> {
        let remote = *self.remote_leader.read().unwrap_or_else(PoisonError::into_inner);
        let is_fresh = |cached: &CachedLeader| {
            local_time.since_boot_ms.saturating_sub(cached.received_at_ms) < CACHED_LEADER_TTL_MS
        };
        remote.filter(|cached| cached.leader_term.node == leader && is_fresh(cached))
    }

    /// Caches info just received from a leader. The reported log time is only a lower bound, because the
    /// leader's clock advanced while the message was in transit.
    pub fn update(&self, update: LeaderInfoResponse) {
        let cached = CachedLeader::new(update, ClockReading::now());
        *self.remote_leader.write().unwrap_or_else(PoisonError::into_inner) = Some(cached);
    }

    /// Removes the cached entry if it is for `leader_term`.
    pub fn invalidate(&self, leader_term: LeaderTerm) {
        let mut remote = self.remote_leader.write().unwrap_or_else(PoisonError::into_inner);
        if remote.is_some_and(|cached| cached.leader_term == leader_term) {
            *remote = None;
        }
    }
}
