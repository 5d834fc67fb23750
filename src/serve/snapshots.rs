//! Streams shard snapshots for backups.

use std::io;
use std::time::Instant;

use bytes::Bytes;
use engine::ShardId;
use futures_util::stream::{StreamExt, try_unfold};
use gateway::port::{ShardSnapshot, SnapshotExportError};
use node::{BackupSnapshotError, Node};
use raft::snapshot::SnapshotFile;

const CHUNK_BYTES: usize = 1 << 20;

/// Returns a snapshot of a shard that includes every write acknowledged so far.
pub(super) async fn take(
    node: &Node,
    shard: u16,
    deadline: Instant,
) -> Result<ShardSnapshot, SnapshotExportError> {
    let file = node.snapshot(ShardId(shard), deadline.into()).await.map_err(|why| match why {
        BackupSnapshotError::UnknownShard => SnapshotExportError::ShardNotFound,
        why => {
            tracing::warn!(shard, %why, "cannot provide a snapshot");
            SnapshotExportError::Unavailable
        }
    })?;
    let index = file.meta().last_log_id.map_or(0, |last| last.index);
    let bytes = file.file_bytes();
    let content = try_unfold((file, 0), |(file, offset)| async move {
        let (file, chunk) = read_chunk(file, offset).await?;
        let next_offset = offset + chunk.len() as u64;
        io::Result::Ok((!chunk.is_empty()).then_some((chunk, (file, next_offset))))
    });
    Ok(ShardSnapshot { index, bytes, content: content.boxed() })
}

async fn read_chunk(file: SnapshotFile, offset: u64) -> io::Result<(SnapshotFile, Bytes)> {
    let reading = tokio::task::spawn_blocking(move || {
        let chunk = file.read_raw_at(offset, CHUNK_BYTES)?;
        Ok((file, chunk))
    });
    reading.await.map_err(io::Error::other)?
}
