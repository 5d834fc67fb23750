//! Reads the state and Raft metrics of this node's replicas. The results may be stale.

use std::time::Duration;

use engine::snapshot::StateSnapshot;
use engine::{Feature, ShardId};
use hmac::{Hmac, Mac};
use openraft::async_runtime::watch::WatchReceiver;
use raft::types::NodeId;
use sha2::Sha256;
use tokio::sync::watch;

use crate::Node;
use crate::failover::leadership::{self, RaftGroupStatus};
use crate::shard::leader_info::LeaderInfo;

impl Node {
    /// Runs `f` on a shard's state. The shard is blocked meanwhile, so `f` must be fast. Returns `None` if
    /// this node has no replica of the shard or is shutting down.
    pub async fn inspect_shard<T: Send + 'static>(
        &self,
        shard: ShardId,
        f: impl FnOnce(&engine::Shard) -> T + Send + 'static,
    ) -> Option<T> {
        self.replicas.slot(shard)?.inbox.inspect(|core| f(core.engine())).await
    }

    /// Returns a snapshot of the local replica's state, or `None` without a replica or during shutdown.
    pub async fn state_snapshot(&self, shard: ShardId) -> Option<StateSnapshot> {
        self.inspect_shard(shard, engine::Shard::snapshot).await
    }

    /// Returns whether this node has seen `shard` activate `feature`.
    pub(crate) fn has(&self, feature: Feature, shard: ShardId) -> bool {
        self.replicas.slot(shard).is_some_and(|slot| slot.stats.has(feature))
    }

    /// Subscribes to the sequence number of the local replica's newest event.
    pub fn watch_event_sequence(&self, shard: ShardId) -> Option<watch::Receiver<u64>> {
        Some(self.replicas.get(shard)?.stats.watch_event_sequence())
    }

    /// Subscribes to the shard's [`LeaderInfo`]. The value is `Some` while this node leads the shard and is
    /// ready to serve.
    pub fn watch_leader_info(&self, shard: ShardId) -> Option<watch::Receiver<Option<LeaderInfo>>> {
        Some(self.replicas.slot(shard)?.leader_info.clone())
    }

    /// Derives the key for `purpose` from the random secret in the shard's replicated state. The key is the
    /// same on every node and never changes. Returns `None` if this node does not know the secret yet.
    pub fn derive_key(&self, shard: ShardId, purpose: &str) -> Option<[u8; 32]> {
        self.product_cache().summary(shard).hash_key.map(|secret| derive_key_from_secret(&secret, purpose))
    }

    /// See [`engine::Shard::restore_id`].
    pub fn restore_id(&self, shard: ShardId) -> u64 {
        *self.product_cache().summary(shard).restore_id
    }

    /// Returns `name`, followed by `/` and a random id if `shard` was restored from a backup. Each restore has
    /// another id. Returns `None` if this node does not know the shard's state yet.
    pub fn with_restore_id(&self, shard: ShardId, name: &str) -> Option<String> {
        let summary = self.product_cache().summary(shard);
        summary.hash_key.map(|_| match *summary.restore_id {
            0 => name.to_owned(),
            id => format!("{name}/{id:016x}"),
        })
    }

    /// Returns an id that is the same on every node, and differs for each bootstrap and each restore.
    pub fn history_id(&self) -> Option<String> {
        let name = self.with_restore_id(ShardId(0), &self.config.cluster_name)?;
        let key = self.derive_key(ShardId(0), &format!("history of {name}"))?;
        Some(format!("{:016x}", u64::from_be_bytes(*key.first_chunk()?)))
    }

    /// Returns this node's term and leadership in each shard that it has a replica of.
    pub fn raft_group_statuses(&self) -> impl Iterator<Item = (ShardId, RaftGroupStatus)> {
        let ack_age_max = self.config.timing.election_max * 2;
        self.replicas
            .open_replicas()
            .into_iter()
            .map(move |replica| (replica.shard, leadership::raft_group_status(&replica.raft, ack_age_max)))
    }

    /// Records the time from a command's arrival at this node until its submission to `shard`.
    pub fn record_gateway_latency(&self, shard: ShardId, elapsed: Duration, request_count: usize) {
        if let Some(slot) = self.replicas.slot(shard) {
            slot.stats.gateway_us.record_durations(elapsed, request_count);
        }
    }

    /// Returns, for each local replica, the number of log entries that are not yet applied.
    pub fn apply_lags(&self) -> impl Iterator<Item = (ShardId, u64)> {
        self.replicas.open_replicas().into_iter().map(|replica| {
            let last_index = replica.raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
            (replica.shard, last_index.saturating_sub(replica.stats.applied_index()))
        })
    }

    /// Returns each follower's lag in entries, for every shard that this node leads.
    pub fn replication_lags(&self) -> impl Iterator<Item = (ShardId, NodeId, u64)> {
        self.replicas.open_replicas().into_iter().flat_map(|replica| {
            leadership::follower_lags(&replica.raft)
                .into_iter()
                .map(move |(node, lag)| (replica.shard, node, lag))
        })
    }
}

fn derive_key_from_secret(secret: &[u8; 16], purpose: &str) -> [u8; 32] {
    let mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC accepts keys of any length");
    mac.chain_update(purpose).finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_depends_on_secret_and_purpose() {
        let key = derive_key_from_secret(&[7; 16], "tickets");
        assert_eq!(key, derive_key_from_secret(&[7; 16], "tickets"));
        assert_ne!(key, derive_key_from_secret(&[7; 16], "other tickets"));
        assert_ne!(key, derive_key_from_secret(&[8; 16], "tickets"));
    }
}
