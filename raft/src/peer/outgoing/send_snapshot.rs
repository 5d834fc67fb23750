//! Sends a snapshot in chunks, so that it does not block other messages on the connection.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::RPCTypes;
use openraft::errors::{RPCError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use tokio::time::{Instant, sleep};

use super::connection::{OutgoingRequest, PeerConnection, decode_response};
use super::voter_instances::send_voter_instances;
use crate::log::ShardLog;
use crate::peer::stream::FrameBody;
use crate::peer::{Error, FrameKind, PeerPool, SnapshotSource, wire};
use crate::types::{NodeId, RaftTypes, SnapshotMeta, Vote};

const CHUNK_BYTES_MIN: usize = 4 << 10;
/// How long a chunk may occupy the link.
const CHUNK_TIME_MAX: Duration = Duration::from_millis(100);
/// Length of a pause, as a multiple of the time of the chunk before it.
const PAUSE_FACTOR: u32 = 3;
/// Keeps a slow link busy.
const PAUSE_MAX: Duration = Duration::from_millis(20);

pub(super) type Snapshot<S> = openraft::alias::SnapshotOf<RaftTypes, S>;

/// Sends a snapshot to `node` and waits until that node installs it or responds with a higher Raft vote. While
/// `yields_to` is being written, the transfer pauses between chunks.
pub(super) async fn send_snapshot<S: SnapshotSource>(
    peers: &PeerPool,
    node: NodeId,
    shard: u16,
    vote: Vote,
    snapshot: Snapshot<S>,
    timeout_min: Duration,
    yields_to: Option<&ShardLog>,
) -> Result<SnapshotResponse<RaftTypes>, StreamingError<RaftTypes>> {
    let options = peers.options();
    let map_error = |error: Error| to_streaming_error(options.node, node, &error);
    let chunk_timeout = options.snapshot_chunk_timeout.max(timeout_min);
    let mut chunk_size = ChunkSize::new(options.snapshot_chunk_bytes.min(options.frame_bytes_max / 2));

    peers.check_not_spared(node, shard).map_err(map_error)?;
    // Reading first spares the receiver the retries of a file that is known to be damaged.
    let mut bytes = snapshot.snapshot.read_at(0, chunk_size.bytes).await.map_err(to_retryable_error)?;
    let mut transfer = OutgoingSnapshot::start(peers, node, shard, vote, &snapshot.meta, chunk_timeout)
        .await
        .map_err(map_error)?;
    let mut offset = 0;
    let mut frame_count = yields_to.map(ShardLog::written_frame_count);
    while !bytes.is_empty() {
        let next_offset = offset + bytes.len() as u64;
        let sent_at = Instant::now();
        transfer.send_chunk(offset, bytes, chunk_timeout).await.map_err(map_error)?;
        chunk_size.adapt(sent_at.elapsed());

        let earlier_count = std::mem::replace(&mut frame_count, yields_to.map(ShardLog::written_frame_count));
        if frame_count != earlier_count {
            sleep((sent_at.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        }
        peers.check_not_spared(node, shard).map_err(map_error)?;

        offset = next_offset;
        bytes = snapshot.snapshot.read_at(offset, chunk_size.bytes).await.map_err(to_retryable_error)?;
    }
    let vote = transfer.finish(options.snapshot_install_timeout.max(timeout_min)).await.map_err(map_error)?;
    Ok(SnapshotResponse { vote })
}

/// Fits the chunks to the link's speed. Heartbeats wait behind a chunk, and if the leader needs this follower for its quorum
/// and gets no response to them, openraft starts the transfer again.
struct ChunkSize {
    bytes: usize,
    bytes_max: usize,
    /// The time of the fastest chunk, which stands for the round trip.
    fastest: Duration,
}

impl ChunkSize {
    fn new(bytes_max: usize) -> ChunkSize {
        ChunkSize { bytes: CHUNK_BYTES_MIN.min(bytes_max), bytes_max, fastest: Duration::MAX }
    }

    fn adapt(&mut self, elapsed: Duration) {
        // A delay that the smallest chunk has too is not caused by the size, so it must not keep the chunks small.
        self.fastest = if self.bytes <= CHUNK_BYTES_MIN { elapsed } else { self.fastest.min(elapsed) };

        let link_time = elapsed - self.fastest;
        if link_time > CHUNK_TIME_MAX {
            self.bytes /= 2;
        } else if link_time < CHUNK_TIME_MAX / 2 {
            self.bytes *= 2;
        }
        self.bytes = self.bytes.max(CHUNK_BYTES_MIN).min(self.bytes_max);
    }
}

/// A transfer in progress. Dropping it before completion cancels it on the receiver.
struct OutgoingSnapshot {
    connection: Arc<PeerConnection>,
    node: NodeId,
    shard: u16,
    transfer_id: u64,
    is_finished: bool,
}

impl OutgoingSnapshot {
    async fn start(
        peers: &PeerPool,
        node: NodeId,
        shard: u16,
        vote: Vote,
        meta: &SnapshotMeta,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let deadline = Instant::now() + timeout;
        let connection = peers.get_or_start_peer(node)?.connection(deadline).await?;
        send_voter_instances(&connection, peers.options(), &Vec::from_iter(meta.last_membership.voter_ids()))
            .await?;
        let body = wire::encode(&wire::SnapshotBegin::new(vote, meta));
        let mut sent = connection
            .send(OutgoingRequest { kind: FrameKind::SnapshotBegin, shard, body, deadline })
            .await?;
        let transfer = Self {
            connection: connection.clone(),
            node,
            shard,
            transfer_id: sent.request_id(),
            is_finished: false,
        };
        sent.wait_through_backlog(Instant::now(), timeout).await?;
        Ok(transfer)
    }

    async fn send_chunk(&mut self, offset: u64, bytes: Bytes, timeout: Duration) -> Result<(), Error> {
        let chunk = wire::SnapshotChunk { transfer_id: self.transfer_id, offset, bytes };
        self.request(FrameKind::SnapshotChunk, wire::encode_chunk(chunk), timeout).await?;
        Ok(())
    }

    async fn finish(mut self, timeout: Duration) -> Result<Vote, Error> {
        let body = self.request(FrameKind::SnapshotEnd, wire::encode(&self.transfer_id), timeout).await?;
        self.is_finished = true;
        let installed: wire::SnapshotInstalled = decode_response(self.node, &body)?;
        Ok(installed.vote.into())
    }

    async fn request(&self, kind: FrameKind, body: FrameBody, timeout: Duration) -> Result<Bytes, Error> {
        let deadline = Instant::now() + timeout;
        self.connection
            .send(OutgoingRequest { kind, shard: self.shard, body, deadline })
            .await?
            .wait_through_backlog(Instant::now(), timeout)
            .await
    }
}

impl Drop for OutgoingSnapshot {
    fn drop(&mut self) {
        if !self.is_finished {
            self.connection.send_oneway(FrameKind::SnapshotCancel, self.shard, self.transfer_id);
        }
    }
}

/// A storage error would stop the group. After this one, openraft tries again, with the file that has replaced this one.
fn to_retryable_error(error: std::io::Error) -> StreamingError<RaftTypes> {
    Unreachable::new(&error).into()
}

fn to_streaming_error(from: NodeId, to: NodeId, error: &Error) -> StreamingError<RaftTypes> {
    match error.to_rpc_error(from, to, RPCTypes::InstallSnapshot) {
        RPCError::Timeout(error) => error.into(),
        RPCError::Unreachable(error) => error.into(),
        RPCError::Network(error) => error.into(),
        RPCError::RemoteError(error) => match error.source {},
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_shrink_for_a_narrow_link_but_not_for_a_long_delay() {
        let mut size = ChunkSize::new(256 << 10);
        let mut settled_kib = |delay_ms: u64, bytes_per_ms: u64| {
            for _ in 0..20 {
                size.adapt(Duration::from_millis(delay_ms + size.bytes as u64 / bytes_per_ms));
            }
            size.bytes >> 10
        };
        assert_eq!(settled_kib(1, 100_000), 256);
        assert_eq!(settled_kib(1, 200), 16);
        assert_eq!(settled_kib(300, 100_000), 256);
    }
}
