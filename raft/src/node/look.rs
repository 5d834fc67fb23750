//! Reads of the local replicas, which may be stale.

use engine::ShardId;
use engine::snapshot::Capture;
use tokio::sync::watch;

use super::Node;
use crate::shard::standing::Standing;

impl Node {
    /// Runs `f` on a shard's state. The shard is blocked meanwhile, so `f` must be fast. Returns `None` if
    /// the shard does not exist or the node is shutting down.
    pub async fn look<T: Send + 'static>(
        &self,
        shard: ShardId,
        look: impl FnOnce(&engine::Shard) -> T + Send + 'static,
    ) -> Option<T> {
        let replica = self.replicas.get(usize::from(shard.0))?;
        replica.inbox.look(|core| look(core.engine())).await
    }

    /// Returns a snapshot of the local replica's state, or `None` for an unknown shard or during shutdown.
    pub async fn capture(&self, shard: ShardId) -> Option<Capture> {
        self.look(shard, engine::Shard::capture).await
    }

    /// Subscribes to the sequence number of the local replica's newest event.
    pub fn newest_event(&self, shard: ShardId) -> Option<watch::Receiver<u64>> {
        Some(self.replicas.get(usize::from(shard.0))?.stats.newest_event())
    }

    /// Subscribes to the shard's leader info, which is `Some` while this node is a ready leader.
    pub fn standing(&self, shard: ShardId) -> Option<watch::Receiver<Option<Standing>>> {
        Some(self.replicas.get(usize::from(shard.0))?.standing.clone())
    }
}
