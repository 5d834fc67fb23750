//! Reads of the local replicas, which may be stale.

use engine::ShardId;
use engine::snapshot::StateSnapshot;
use tokio::sync::watch;

use crate::Node;
use crate::shard::leader_info::LeaderInfo;

impl Node {
    /// Runs `f` on a shard's state. The shard is blocked meanwhile, so `f` must be fast. Returns `None` if
    /// the shard does not exist or the node is shutting down.
    pub async fn inspect<T: Send + 'static>(
        &self,
        shard: ShardId,
        f: impl FnOnce(&engine::Shard) -> T + Send + 'static,
    ) -> Option<T> {
        let replica = self.replicas.get(usize::from(shard.0))?;
        replica.inbox.inspect(|core| f(core.engine())).await
    }

    /// Returns a snapshot of the local replica's state, or `None` for an unknown shard or during shutdown.
    pub async fn state_snapshot(&self, shard: ShardId) -> Option<StateSnapshot> {
        self.inspect(shard, engine::Shard::snapshot).await
    }

    /// Subscribes to the sequence number of the local replica's newest event.
    pub fn newest_event(&self, shard: ShardId) -> Option<watch::Receiver<u64>> {
        Some(self.replicas.get(usize::from(shard.0))?.stats.watch_event_sequence())
    }

    /// Subscribes to the shard's leader info, which is `Some` while this node is a ready leader.
    pub fn leader_info(&self, shard: ShardId) -> Option<watch::Receiver<Option<LeaderInfo>>> {
        Some(self.replicas.get(usize::from(shard.0))?.leader_info.clone())
    }
}
