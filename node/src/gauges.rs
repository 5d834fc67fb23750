//! Per-shard Raft metrics.

use std::time::Duration;

use engine::ShardId;
use openraft::async_runtime::watch::WatchReceiver;
use raft::types::NodeId;

use crate::failover::leadership::{self, GroupStatus};
use crate::start::Node;

impl Node {
    /// Returns this node's term and leadership in each shard.
    pub fn group_statuses(&self) -> impl Iterator<Item = (ShardId, GroupStatus)> {
        let acked_within = self.config.timing.election_max * 2;
        self.replicas
            .iter()
            .map(move |replica| (replica.shard, leadership::group_status(&replica.raft, acked_within)))
    }

    /// Records the time from a command's arrival at this node until its submission to `shard`.
    pub fn record_gateway_latency(&self, shard: ShardId, elapsed: Duration) {
        if let Some(replica) = self.replicas.get(usize::from(shard.0)) {
            replica.stats.gateway_us.record_duration(elapsed);
        }
    }

    /// Returns, for each shard, the number of local log entries that are not yet applied.
    pub fn apply_lags(&self) -> impl Iterator<Item = (ShardId, u64)> {
        self.replicas.iter().map(|replica| {
            let last = replica.raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
            (replica.shard, last.saturating_sub(replica.stats.applied_index()))
        })
    }

    /// Returns each follower's lag in entries, for every shard that this node leads.
    pub fn replication_lags(&self) -> impl Iterator<Item = (ShardId, NodeId, u64)> {
        self.replicas.iter().flat_map(|replica| {
            leadership::lags(&replica.raft).into_iter().map(|(node, lag)| (replica.shard, node, lag))
        })
    }
}
