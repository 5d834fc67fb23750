//! Executes the reads of other nodes on this node's replicas.

use std::sync::PoisonError;
use std::time::Duration;

use bincode::Encode;
use bytes::Bytes;
use engine::{ShardId, codec};
use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use raft::peer::Refusal;
use tokio::time::{Instant, timeout};

use super::{LocalLists, QueuedRead, READS_MAX, Read, Request};
use crate::Node;
use crate::backup::BackupReadError;
use crate::backup::exports::Exports;
use crate::journal::ReadError;

/// How long a read waits for a replica that is behind, before the caller tries another.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

impl Node {
    /// Serves other nodes' reads of this node's shards, and backup requests for snapshots, until the future
    /// is dropped.
    ///
    /// # Panics
    /// Panics if it is called twice.
    pub async fn serve_reads(&self, lists: &impl LocalLists) {
        let receiver = self.reads.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let mut receiver = receiver.expect("only one task serves the remote reads");
        let exports = &Exports::default();
        let serve = |QueuedRead { shard, request, mut reply }| async move {
            let response = tokio::select! {
                biased;
                () = reply.closed() => return,
                response = Box::pin(self.execute(lists, exports, shard, request)) => response,
            };
            // The caller may have timed out.
            drop(reply.send(response));
        };
        let reads = poll_fn(|context| receiver.poll_recv(context)).for_each_concurrent(READS_MAX, serve);
        tokio::join!(reads, exports.expire());
    }

    async fn execute(
        &self,
        lists: &impl LocalLists,
        exports: &Exports,
        shard: ShardId,
        Request { sequence_min, timeout_ms, read }: Request,
    ) -> Result<Bytes, Refusal> {
        let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
        if !matches!(read, Read::Export(_)) {
            self.wait_for_event(shard, sequence_min).await?;
        }
        match read {
            Read::Events { after, limit } => respond_events(self.read_event_run(shard, after, limit).await),
            Read::EventSequence => respond_events(self.applied_event_sequence(shard).await),
            Read::OldestEventCursor => respond_events(self.oldest_shared_event_cursor(shard).await),
            Read::EventCursorAt(time) => respond_events(self.event_cursor_at(shard, time).await),
            Read::Consumers => respond(self.consumers(shard).await),
            Read::Locate { target, generation_min } => {
                respond(self.locate(shard, &target, generation_min).await)
            }
            Read::RestoreErasedOrders(buyer) => {
                respond(self.restore_erased_orders(shard, &buyer, deadline).await.ok())
            }
            Read::ReservationCursor(id) => respond(self.reservation_cursor(id).await.ok()),
            Read::OrderCursor(id) => respond(self.order_cursor(id).await.ok()),
            Read::Reservations(query) => respond(lists.shard_reservations(shard, sequence_min, query).await),
            Read::Orders(query) => respond(lists.shard_orders(shard, sequence_min, query).await),
            Read::JournalPage { after, through } => {
                respond_file(self.journal_page(shard, after, through).await)
            }
            Read::ArchiveFile { id, log_index } => {
                respond_file(self.archive_file(shard, id, log_index).await)
            }
            Read::OpenSnapshot => {
                let file = self.snapshot(shard, deadline).await.ok();
                respond(file.map(|file| exports.open_file(self.config.node, shard, file)))
            }
            Read::Export(request) => exports.handle(self, shard, request, deadline).await,
        }
    }

    async fn wait_for_event(&self, shard: ShardId, sequence: u64) -> Result<(), Refusal> {
        let replica = self.replicas.serving(shard).ok_or(Refusal::UnknownShard)?;
        let mut applied = replica.stats.watch_event_sequence();
        drop(replica);
        let caught_up = timeout(CATCH_UP_TIMEOUT, applied.wait_for(|&applied| applied >= sequence)).await;
        if matches!(caught_up, Ok(Ok(_))) { Ok(()) } else { Err(Refusal::UnknownShard) }
    }
}

/// Encodes `response`. For `None`, returns a refusal that makes the caller try another replica.
fn respond<T: Encode>(response: Option<T>) -> Result<Bytes, Refusal> {
    Ok(codec::encode(&response.ok_or(Refusal::UnknownShard)?).into())
}

fn respond_events<T: Encode>(result: Result<T, ReadError>) -> Result<Bytes, Refusal> {
    respond(Some(result).filter(|result| !matches!(result, Err(ReadError::Unavailable))))
}

/// Encodes a file's bytes as `Some`, or `None` if the requested file is outdated.
fn respond_file(result: Result<Bytes, BackupReadError>) -> Result<Bytes, Refusal> {
    match result {
        Ok(bytes) => respond(Some(Some(&bytes[..]))),
        Err(BackupReadError::FileOutdated) => respond(Some(None::<&[u8]>)),
        Err(BackupReadError::UnknownShard | BackupReadError::Unavailable(_)) => Err(Refusal::UnknownShard),
    }
}
