//! Compacts the logs on an operator's request, so that erased buyers leave the disks of an idle cluster.

use engine::ShardId;
use futures_util::future::{BoxFuture, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use raft::log::Log;
use raft::types::NodeId;
use tokio::time::Instant;

use crate::backup::Backups;
use crate::base::call_error::CallError;
use crate::reads::remote::RemoteRead;
use crate::replica::Replica;

impl Backups {
    /// Removes the entries acknowledged so far from every node's log files, and returns each node's result.
    /// That includes gateways, which may once have held replicas.
    pub fn compact_logs(&self, deadline: Instant) -> BoxFuture<'_, Vec<(NodeId, Result<(), String>)>> {
        let compact = move |node| async move {
            let client = self.remote_reads.backup_peer_client(node);
            let response = client.send(ShardId(0), RemoteRead::CompactLog, deadline).await;
            let no_response =
                |error: CallError| Err(format!("{error}; check that it is running and upgraded"));
            (node, response.unwrap_or_else(no_response))
        };
        Box::pin(join_all(self.cluster_view.nodes().into_iter().map(compact)))
    }

    /// Handles [`RemoteRead::CompactLog`]. The caller drops the future at `deadline`. The error is text,
    /// because it travels in the response and is only shown to the operator.
    pub(crate) async fn compact_local_log(&self, log: &Log, deadline: Instant) -> Result<(), String> {
        for replica in self.replicas.open_replicas() {
            let result = replica.while_open(self.purge_acknowledged_entries(&replica, deadline)).await;
            result
                .unwrap_or_else(|| Err("the replica is moving to another node".to_owned()))
                .map_err(|error| format!("shard {}: {error}", replica.shard))?;
        }
        log.scrub().await.map_err(|error| error.to_string())?;
        tracing::info!("compacted the log");
        Ok(())
    }

    async fn purge_acknowledged_entries(&self, replica: &Replica, deadline: Instant) -> Result<(), String> {
        // The snapshot may cover later entries. They stay, so that a lagging follower needs no snapshot.
        let index = self.acknowledged_log_index(replica.shard).await.map_err(|error| error.to_string())?;
        self.take_backup_snapshot(replica.shard, deadline).await.map_err(|error| error.to_string())?;
        let metrics = replica.raft.metrics();
        // A new leader may have discarded unacknowledged entries up to `index`.
        let index = metrics.borrow_watched().snapshot.map_or(0, |last| last.index).min(index);
        replica.purge_log(index).await.map_err(|error| error.to_string())
    }
}
