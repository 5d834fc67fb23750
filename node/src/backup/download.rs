//! Streams a shard's snapshot file from this node or from a peer.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use engine::ShardId;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, try_unfold};
use raft::blocking;
use raft::snapshot::SnapshotFile;
use tokio::time::Instant;

use super::BackupSnapshotError;
use super::consistent_cut::CutSnapshotId;
use crate::backup::Backups;
use crate::reads::remote::{BackupRequest, RemoteRead, SnapshotHandle};

const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(20);

/// A snapshot file as a stream. The code that reads the stream must verify the file's checksums.
pub struct SnapshotDownload {
    /// The last log index that the snapshot includes.
    pub last_log_index: u64,
    pub size_bytes: u64,
    pub content: BoxStream<'static, io::Result<Bytes>>,
}

impl Backups {
    /// Streams a snapshot of `shard` that includes every write acknowledged before this call. If this node
    /// has no replica of the shard, the snapshot comes from a peer.
    pub async fn download_snapshot(
        &self,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<SnapshotDownload, BackupSnapshotError> {
        self.replicas.slot(shard).ok_or(BackupSnapshotError::UnknownShard)?;
        if !self.replicas.serves_shard(shard) {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let handle_result =
                self.remote_reads.read_remote(shard, RemoteRead::OpenBackupSnapshot, timeout).await;
            let snapshot_handle =
                handle_result.map_err(|error| BackupSnapshotError::Unreadable(error.to_string()))?;
            return Ok(self.stream_from_node(shard, &snapshot_handle));
        }
        let file = self.take_backup_snapshot(shard, deadline).await?;
        let last_log_index = file.meta().last_log_id.map_or(0, |last| last.index);
        let size_bytes = file.file_size();
        Ok(download_in_chunks(last_log_index, size_bytes, move |offset| read_chunk(file.clone(), offset)))
    }

    /// Streams the snapshot of `shard` from a consistent cut: a set of snapshots of several shards that
    /// [`Self::take_consistent_cut`] took together.
    pub async fn download_cut_snapshot(
        &self,
        shard: ShardId,
        CutSnapshotId { node, cut_id }: CutSnapshotId,
        deadline: Instant,
    ) -> Result<SnapshotDownload, BackupSnapshotError> {
        if node != self.config.node && !self.cluster_view.nodes().contains(&node) {
            return Err(BackupSnapshotError::UnknownCutSnapshot);
        }
        let request = |reply| BackupRequest::OpenCutSnapshot { id: cut_id, reply };
        let handle_result = self.remote_reads.backup_peer_client(node).call(shard, request, deadline).await;
        let snapshot_handle =
            handle_result.map_err(|error| BackupSnapshotError::Unreadable(error.to_string()))?;
        Ok(self.stream_from_node(shard, &snapshot_handle.ok_or(BackupSnapshotError::UnknownCutSnapshot)?))
    }

    fn stream_from_node(&self, shard: ShardId, handle: &SnapshotHandle) -> SnapshotDownload {
        let client = self.remote_reads.backup_peer_client(handle.node);
        let id = handle.id;
        download_in_chunks(handle.last_log_index, handle.size_bytes, move |offset| {
            let client = client.clone();
            async move {
                let request = |reply| BackupRequest::ReadChunk { id, offset, reply };
                let deadline = Instant::now() + CHUNK_TIMEOUT;
                client.call(shard, request, deadline).await.map(Bytes::from).map_err(io::Error::other)
            }
        })
    }
}

/// Builds a download whose stream calls `read` at consecutive offsets until `size_bytes` bytes are read.
fn download_in_chunks<F: Future<Output = io::Result<Bytes>> + Send + 'static>(
    last_log_index: u64,
    size_bytes: u64,
    read: impl Fn(u64) -> F + Send + 'static,
) -> SnapshotDownload {
    let content = try_unfold(0, move |offset| {
        let chunk = (offset < size_bytes).then(|| read(offset));
        async move {
            let Some(chunk) = chunk else { return Ok(None) };
            let chunk = chunk.await?;
            let next_offset = offset + chunk.len() as u64;
            io::Result::Ok((!chunk.is_empty()).then_some((chunk, next_offset)))
        }
    });
    SnapshotDownload { last_log_index, size_bytes, content: content.boxed() }
}

pub(super) async fn read_chunk(file: SnapshotFile, offset: u64) -> io::Result<Bytes> {
    blocking::run(move || file.read_raw_at(offset, CHUNK_BYTES)).await?.map_err(io::Error::other)
}
