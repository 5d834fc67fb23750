//! Executes read requests from other nodes on this node's replicas.

use std::sync::PoisonError;
use std::time::Duration;

use bincode::Encode;
use bytes::Bytes;
use engine::ShardId;
use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use raft::peer::PeerRefusal;
use tokio::time::{Instant, timeout};

use crate::assembly::Node;
use crate::backup::BackupReadError;
use crate::backup::exports::SnapshotExports;
use crate::base::peer_call::Reply;
use crate::reads::remote::{
    FileReply, JournalReply, LocalReservationsAndOrders, PENDING_READS_MAX, QueuedRead, RemoteRead,
    RemoteReadRequest,
};
use crate::storage::event_journal::JournalReadError;

/// How long a read waits for a lagging replica to catch up. The caller then tries another replica.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

impl Node {
    /// Serves other nodes' reads of this node's shards, including snapshot downloads for backups, until the
    /// future is dropped.
    ///
    /// # Panics
    /// Panics if it is called twice.
    pub async fn serve_remote_reads(&self, local_records: &impl LocalReservationsAndOrders) {
        let receiver = self.remote_reads.queue_receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut receiver = receiver.expect("only one task serves the remote reads");
        let snapshot_exports = &SnapshotExports::default();
        let serve = |QueuedRead { shard, request, mut reply }| async move {
            let response = tokio::select! {
                biased;
                () = reply.closed() => return,
                response = Box::pin(self.execute_remote_read(local_records, snapshot_exports, shard, request)) => response,
            };
            // The caller may have timed out.
            drop(reply.send(response));
        };
        let reads =
            poll_fn(|context| receiver.poll_recv(context)).for_each_concurrent(PENDING_READS_MAX, serve);
        tokio::join!(reads, snapshot_exports.run_expiry_loop());
    }

    async fn execute_remote_read(
        &self,
        local_records: &impl LocalReservationsAndOrders,
        snapshot_exports: &SnapshotExports,
        shard: ShardId,
        RemoteReadRequest { sequence_min, timeout_ms, read }: RemoteReadRequest,
    ) -> Result<Bytes, PeerRefusal> {
        let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
        if !matches!(read, RemoteRead::Backup(_) | RemoteRead::CompactLog(_)) {
            self.wait_until_event_applied(shard, sequence_min).await?;
        }

        match read {
            RemoteRead::Events { after_sequence, limit, reply } => {
                respond_from_journal(reply, self.events.read_event_page(shard, after_sequence, limit).await)
            }
            RemoteRead::AppliedEventSequence(reply) => {
                respond_from_journal(reply, self.events.applied_event_sequence(shard).await)
            }
            RemoteRead::OldestEventCursor(reply) => {
                respond_from_journal(reply, self.events.oldest_cluster_wide_event_cursor(shard).await)
            }
            RemoteRead::EventCursorAt(time, reply) => {
                respond_from_journal(reply, self.events.event_cursor_at(shard, time).await)
            }
            RemoteRead::EventConsumerPositions(reply) => {
                respond(reply, self.events.consumer_positions(shard).await)
            }
            RemoteRead::LocateOrder { target, archive_generation_min, reply } => {
                respond(reply, self.orders.locate_order(shard, &target, archive_generation_min).await)
            }
            RemoteRead::RestoreErasedOrders(buyer, reply) => {
                respond(reply, self.orders.restore_erased_orders(shard, &buyer, deadline).await.ok())
            }
            RemoteRead::ReservationPageCursor(id, reply) => {
                respond(reply, self.orders.reservation_cursor(id).await.ok())
            }
            RemoteRead::OrderPageCursor(id, reply) => respond(reply, self.orders.order_cursor(id).await.ok()),
            RemoteRead::Reservations(query, reply) => {
                respond(reply, local_records.shard_reservations(shard, sequence_min, query).await)
            }
            RemoteRead::Orders(query, reply) => {
                respond(reply, local_records.shard_orders(shard, sequence_min, query).await)
            }
            RemoteRead::EventJournalPage { after_sequence, through_sequence, reply } => respond_with_file(
                reply,
                self.backups.journal_page(shard, after_sequence, through_sequence).await,
            ),
            RemoteRead::ArchiveFile { id, log_index, reply } => {
                respond_with_file(reply, self.backups.archive_file_for_backup(shard, id, log_index).await)
            }
            RemoteRead::OpenBackupSnapshot(reply) => {
                let file = self.backups.take_backup_snapshot(shard, deadline).await.ok();
                respond(reply, file.map(|file| snapshot_exports.export_file(self.config.node, shard, file)))
            }
            RemoteRead::CompactLog(reply) => {
                reply.with(&Box::pin(self.backups.compact_local_log(&self.raft_log, deadline)).await)
            }
            RemoteRead::Backup(request) => {
                snapshot_exports.handle_request(&self.backups, shard, request, deadline).await
            }
        }
    }

    async fn wait_until_event_applied(&self, shard: ShardId, sequence: u64) -> Result<(), PeerRefusal> {
        let replica = self.replicas.get_serving(shard).ok_or(PeerRefusal::UnknownShard)?;
        let mut applied = replica.stats.watch_event_sequence();
        drop(replica);
        let caught_up = timeout(CATCH_UP_TIMEOUT, applied.wait_for(|&applied| applied >= sequence)).await;
        if matches!(caught_up, Ok(Ok(_))) { Ok(()) } else { Err(PeerRefusal::UnknownShard) }
    }
}

/// Encodes `response`. For `None`, returns a refusal that makes the caller try another replica.
fn respond<T: Encode>(reply: Reply<T>, response: Option<T>) -> Result<Bytes, PeerRefusal> {
    reply.with(&response.ok_or(PeerRefusal::UnknownShard)?)
}

fn respond_from_journal<T: Encode>(
    reply: JournalReply<T>,
    result: Result<T, JournalReadError>,
) -> Result<Bytes, PeerRefusal> {
    respond(reply, Some(result).filter(|result| !matches!(result, Err(JournalReadError::Unavailable))))
}

/// Encodes a file's bytes as `Some`. Encodes `None` for an outdated archive file: either a newer version has
/// replaced it, or it still holds data that must be removed, such as that of an erased buyer.
fn respond_with_file(reply: FileReply, result: Result<Bytes, BackupReadError>) -> Result<Bytes, PeerRefusal> {
    match result {
        Ok(bytes) => reply.with(&Some(bytes.into())),
        Err(BackupReadError::FileOutdated) => reply.with(&None),
        Err(BackupReadError::UnknownShard | BackupReadError::Unavailable(_)) => {
            Err(PeerRefusal::UnknownShard)
        }
    }
}
