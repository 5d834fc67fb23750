//! Reads the state and Raft metrics of this node's replicas. The results may be stale.

use std::time::Duration;

use engine::snapshot::StateSnapshot;
use engine::{ShardId, UnixMillis};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use raft::members::Members;
use raft::types::NodeId;
use tokio::sync::watch;

use crate::replica::Replica;
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::leader::info::LeaderInfo;
use crate::replica::shard::state_machine::Raft;
use crate::replica::shard::stats::ShardStats;
use crate::storage::event_journal::JournalStats;

impl Replica {
    /// Returns the latest time that both log time and this node's wall clock have reached. Whatever is deleted by its
    /// age goes by this time, so that one wrong clock deletes nothing.
    pub(crate) async fn agreed_time(&self) -> UnixMillis {
        let agreed = self.inbox.inspect(|core| {
            let clocks = core.node_time(ClockReading::now());
            // Without a leader, only the last batch says how far log time has got.
            let log_time = clocks.estimate.map_or(core.engine().now(), |estimate| estimate.log_time);
            log_time.min(clocks.wall)
        });
        agreed.await.unwrap_or_default()
    }
}

impl Replicas {
    /// Returns whether `time` has passed, both by this node's wall clock and by the log time of one of its replicas.
    /// A node without replicas has only its wall clock.
    pub async fn has_passed(&self, time: UnixMillis) -> bool {
        if ClockReading::now().wall_ms < time.0 {
            return false;
        }

        let replicas = self.open_replicas();
        for replica in &replicas {
            if replica.agreed_time().await >= time {
                return true;
            }
        }
        replicas.is_empty()
    }

    /// Runs `f` on a shard's state. The shard is blocked meanwhile, so `f` must be fast. Returns `None` if
    /// this node has no replica of the shard or is shutting down.
    pub async fn inspect_shard<T: Send + 'static>(
        &self,
        shard: ShardId,
        f: impl FnOnce(&engine::Shard) -> T + Send + 'static,
    ) -> Option<T> {
        self.slot(shard)?.inbox.inspect(|core| f(core.engine())).await
    }

    /// Returns a snapshot of the local replica's state, or `None` without a replica or during shutdown.
    pub async fn state_snapshot(&self, shard: ShardId) -> Option<StateSnapshot> {
        self.inspect_shard(shard, engine::Shard::snapshot).await
    }

    /// Subscribes to the sequence number of the local replica's newest event.
    pub fn watch_event_sequence(&self, shard: ShardId) -> Option<watch::Receiver<u64>> {
        Some(self.get(shard)?.stats.watch_event_sequence())
    }

    /// Subscribes to the shard's [`LeaderInfo`]. The value is `Some` while this node leads the shard and is
    /// ready to serve.
    pub fn watch_leader_info(&self, shard: ShardId) -> Option<watch::Receiver<Option<LeaderInfo>>> {
        Some(self.slot(shard)?.leader_info.clone())
    }

    /// Returns this node's term and leadership in each shard that it has a replica of.
    pub fn raft_group_statuses(&self) -> impl Iterator<Item = (ShardId, RaftGroupStatus)> {
        self.open_replicas().into_iter().map(|replica| (replica.shard, raft_group_status(&replica.raft)))
    }

    /// Records the time from a command's arrival at this node until its submission to `shard`.
    pub fn record_gateway_latency(&self, shard: ShardId, elapsed: Duration, request_count: usize) {
        if let Some(slot) = self.slot(shard) {
            slot.stats.gateway_us.record_durations(elapsed, request_count);
        }
    }

    /// Returns, for each local replica, the number of log entries that are not yet applied.
    pub fn apply_lags(&self) -> impl Iterator<Item = (ShardId, u64)> {
        self.open_replicas().into_iter().map(|replica| {
            let last_index = replica.raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
            (replica.shard, last_index.saturating_sub(replica.stats.applied_index()))
        })
    }

    /// Returns each follower's lag in entries, for every shard that this node leads.
    pub fn replication_lags(&self) -> impl Iterator<Item = (ShardId, NodeId, u64)> {
        self.open_replicas().into_iter().flat_map(|replica| {
            follower_lags(&replica.raft).into_iter().map(move |(node, lag)| (replica.shard, node, lag))
        })
    }

    /// Returns how many open replicas may have lost acknowledged writes with a damaged log frame.
    pub fn in_doubt_count(&self) -> usize {
        self.open_replicas().iter().filter(|replica| replica.log.doubt().is_some()).count()
    }

    /// Returns the statistics of every shard, including those that this node does not hold.
    pub fn shard_stats(&self) -> impl Iterator<Item = (ShardId, &ShardStats)> {
        self.slots().iter().map(|slot| (slot.shard, &*slot.stats))
    }

    /// Returns the last known leader of each shard.
    pub fn leaders(&self) -> impl Iterator<Item = (ShardId, Option<NodeId>)> {
        self.slots().iter().map(|slot| (slot.shard, *slot.leader.borrow()))
    }

    /// Returns the time of the clock that timestamps the shard's log entries, if this node leads the shard.
    /// Otherwise returns the wall clock time.
    pub fn log_clock_time(&self, shard: ShardId) -> UnixMillis {
        let reading = ClockReading::now();
        let leader_time = self.slot(shard).and_then(|slot| {
            slot.leader_info.borrow().as_ref().map(|leader_info| leader_info.clock.now(reading))
        });
        leader_time.unwrap_or(UnixMillis(reading.wall_ms))
    }

    /// Returns the locally known membership of `shard`.
    pub fn members(&self, shard: ShardId) -> Members {
        self.slot(shard).map(|slot| slot.membership.get()).unwrap_or_default()
    }

    /// Returns whether this node has a voting replica of `shard` that can serve reads.
    pub fn serves_shard(&self, shard: ShardId) -> bool {
        self.slot(shard).is_some_and(ReplicaSlot::is_serving)
    }

    /// Returns the state of each open replica's journal.
    pub fn journal_stats(&self) -> impl Iterator<Item = (ShardId, JournalStats)> {
        self.open_replicas().into_iter().map(|replica| {
            let stats = replica.event_journal.store.index().stats();
            (replica.shard, stats)
        })
    }
}

/// This node's status in a shard's Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftGroupStatus {
    pub term: u64,
    /// Whether this node is the leader and a quorum acknowledged it recently. A leader that has lost its
    /// quorum can stay in the leader state for a long time without being able to serve.
    pub is_leader: bool,
    /// Index of the last entry that was removed from this node's log after a snapshot.
    pub purged_index: Option<u64>,
}

/// Returns this node's status in a group. It counts as the leader only if a quorum acknowledged it within
/// twice the election timeout.
pub(crate) fn raft_group_status(raft: &Raft) -> RaftGroupStatus {
    let ack_age_max = Duration::from_millis(2 * raft.config().election_timeout_max);
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let is_recently_acked =
        metrics.last_quorum_acked.as_ref().is_some_and(|acked| acked.elapsed() <= ack_age_max);
    // A sole voter needs no acknowledgement. It would never get one, because openraft records a quorum
    // acknowledgement only when a follower responds.
    let is_sole_voter = metrics.membership_config.membership().voter_ids().eq([metrics.id]);
    let is_leader = metrics.state == ServerState::Leader && (is_recently_acked || is_sole_voter);
    RaftGroupStatus {
        term: metrics.current_term,
        is_leader,
        purged_index: metrics.purged.map(|last| last.index),
    }
}

/// Returns every follower's lag in entries. Empty if this node is not the leader.
pub(crate) fn follower_lags(raft: &Raft) -> Vec<(NodeId, u64)> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let log_len = metrics.last_log_index.map_or(0, |last| last + 1);
    let followers = metrics.replication.iter().flatten().filter(|(node, _)| **node != metrics.id);
    let matched = followers.map(|(&node, matched)| (node, matched.map_or(0, |matched| matched.index + 1)));
    matched.map(|(node, matched)| (node, log_len.saturating_sub(matched))).collect()
}
