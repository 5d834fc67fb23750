//! Forwards reads of a shard that this node does not store, using the peer call [`RemoteReadCall`].
//!
//! If a read finds no usable local replica, it sends a [`RemoteRead`] to a node that has one. There,
//! `Node::serve_remote_reads` runs the same method.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::record_lists::{ListCursor, ListPage};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, ConsumerName, OrderId, ReservationId, ShardId, SubmitError, UnixMillis, codec};
use futures_util::future::BoxFuture;
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::base::call_error::CallError;
use crate::base::config::Config;
use crate::base::peer_call::{Call, PerVariant, Reply, call};
use crate::cluster::view::ClusterView;
use crate::reads::events::{ConsumerPosition, RemoteEventPage};
use crate::reads::orders::{OrderLocation, OrderRef};
pub use crate::reads::pages::LocalReservationsAndOrders;
use crate::storage::event_journal::JournalReadError;
use crate::storage::order_archive::PageQuery;

/// Timeout for a read that needs a few disk accesses. It must be shorter than the client's timeout. This node
/// learns to avoid a hung replica only when this timeout expires, not when the client gives up.
pub(crate) const REMOTE_READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The limit on queued reads. The same limit applies separately to reads in progress.
pub(crate) const PENDING_READS_MAX: usize = 1_024;

// Reads reservations, orders, events or backup files from a node that has a replica of the shard.
call!(pub(crate) RemoteReadCall = 30: RemoteReadRequest => PerVariant);

pub(crate) type JournalReply<T> = Reply<Result<T, JournalReadError>>;
/// A file's bytes, or `None` if the file is outdated.
pub(crate) type FileReply = Reply<Option<Vec<u8>>>;

/// A read that another node executes. Variant order is part of the peer protocol: add new variants at the
/// end.
#[derive(Encode, Decode)]
pub(crate) enum RemoteRead {
    Events { after_sequence: u64, limit: usize, reply: JournalReply<RemoteEventPage> },
    AppliedEventSequence(JournalReply<u64>),
    OldestEventCursor(JournalReply<u64>),
    EventCursorAt(UnixMillis, JournalReply<u64>),
    EventConsumerPositions(Reply<(u64, BTreeMap<ConsumerName, ConsumerPosition>)>),
    LocateOrder { target: OrderRef, archive_generation_min: u64, reply: Reply<(u64, OrderLocation)> },
    RestoreErasedOrders(BuyerId, Reply<()>),
    ReservationPageCursor(ReservationId, Reply<ListCursor>),
    OrderPageCursor(OrderId, Reply<ListCursor>),
    Reservations(PageQuery<ReservationStatus>, Reply<ListPage<ReservationView>>),
    Orders(PageQuery<OrderStatus>, Reply<ListPage<OrderView>>),
    EventJournalPage { after_sequence: u64, through_sequence: u64, reply: FileReply },
    ArchiveFile { id: ArchiveFileId, log_index: u64, reply: FileReply },
    OpenBackupSnapshot(Reply<SnapshotHandle>),
    // These two go to a specific node, which need not store the shard.
    Backup(BackupRequest),
    CompactLog(Reply<Result<(), String>>),
}

/// A request about the snapshots that one node keeps for a backup. `id` identifies a download or a cut.
///
/// A cut is a consistent set of snapshots of several shards. It is needed when a product's stock is split
/// over those shards. Stock transfers between lanes are paused while a cut is taken.
#[derive(Encode, Decode)]
pub(crate) enum BackupRequest {
    PauseLaneTransfers { id: u64, reply: Reply<()> },
    TakeCutSnapshot { id: u64, reply: Reply<()> },
    // Ends the pause that `PauseLaneTransfers` started. If the cut is incomplete, also drops its snapshots.
    EndCut { id: u64, is_complete: bool, reply: Reply<()> },
    OpenCutSnapshot { id: u64, reply: Reply<Option<SnapshotHandle>> },
    ReadChunk { id: u64, offset: u64, reply: Reply<Vec<u8>> },
}

/// A snapshot file that can be read in chunks from `node`.
#[derive(Encode, Decode)]
pub(crate) struct SnapshotHandle {
    pub(crate) node: NodeId,
    pub(crate) id: u64,
    pub(crate) last_log_index: u64,
    pub(crate) size_bytes: u64,
}

#[derive(Encode, Decode)]
pub(crate) struct RemoteReadRequest {
    /// The replica must have applied the event with this sequence number before it reads.
    pub(crate) sequence_min: u64,
    pub(crate) timeout_ms: u32,
    pub(crate) read: RemoteRead,
}

impl RemoteReadRequest {
    fn to_bytes(read: RemoteRead, sequence_min: u64, deadline: Instant) -> Bytes {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        RemoteReadCall::body(&RemoteReadRequest { sequence_min, timeout_ms, read })
    }
}

pub(crate) struct QueuedRead {
    pub(crate) shard: ShardId,
    pub(crate) request: RemoteReadRequest,
    pub(crate) reply: oneshot::Sender<Result<Bytes, PeerRefusal>>,
}

/// Queues the reads that other nodes send to this node, and tracks how up to date a replica must be to answer
/// this node's own reads. Clones share this state.
#[derive(Clone)]
pub struct RemoteReadState {
    node: NodeId,
    peers: PeerPool,
    cluster_view: ClusterView,
    queue_sender: mpsc::Sender<QueuedRead>,
    pub(crate) queue_receiver: Arc<Mutex<Option<mpsc::Receiver<QueuedRead>>>>,
    /// For each shard, the event sequence number that a replica must have applied to answer this node's
    /// reads.
    required_event_sequences: Arc<[AtomicU64]>,
}

impl RemoteReadState {
    pub(crate) fn new(config: &Config, peers: PeerPool, cluster_view: ClusterView) -> RemoteReadState {
        let (queue_sender, receiver) = mpsc::channel(PENDING_READS_MAX);
        let required_event_sequences = (0..config.shard_count).map(|_| AtomicU64::new(0)).collect();
        RemoteReadState {
            node: config.node,
            peers,
            cluster_view,
            queue_sender,
            queue_receiver: Arc::new(Mutex::new(Some(receiver))),
            required_event_sequences,
        }
    }

    /// Handles [`RemoteReadCall`].
    pub(crate) async fn handle_call(&self, shard: ShardId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let request = RemoteReadCall::request(body)?;
        let (reply, response) = oneshot::channel();
        self.queue_sender.try_send(QueuedRead { shard, request, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => PeerRefusal::Busy,
            mpsc::error::TrySendError::Closed(_) => PeerRefusal::Stopping,
        })?;
        response.await.map_err(|_| PeerRefusal::Stopping)?
    }

    /// Makes this node's later remote reads of `shard` include all events up to `sequence`.
    pub fn require_event_sequence(&self, shard: ShardId, sequence: u64) {
        if let Some(sequence_min) = self.required_event_sequences.get(usize::from(shard.0)) {
            sequence_min.fetch_max(sequence, Ordering::Relaxed);
        }
    }

    /// Runs `read` on another node that has a usable replica of `shard`.
    pub(crate) async fn read_remote<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: impl FnOnce(Reply<T>) -> RemoteRead,
        timeout: Duration,
    ) -> Result<T, SubmitError> {
        let sequence_min =
            self.required_event_sequences.get(usize::from(shard.0)).ok_or(SubmitError::Unavailable)?;
        let deadline = Instant::now() + timeout;
        let body =
            RemoteReadRequest::to_bytes(read(Reply::new()), sequence_min.load(Ordering::Relaxed), deadline);
        let response = self.cluster_view.call_replica(shard, RemoteReadCall::KIND, body, deadline).await?;
        codec::decode(&response).map_err(|error| {
            debug!(%shard, %error, "cannot decode the response to a remote read");
            SubmitError::Unavailable
        })
    }

    pub(crate) fn backup_peer_client(&self, node: NodeId) -> BackupPeerClient {
        BackupPeerClient { node, remote_reads: self.clone() }
    }
}

/// Sends [`BackupRequest`]s to one node, which may be this one.
#[derive(Clone)]
pub(crate) struct BackupPeerClient {
    node: NodeId,
    remote_reads: RemoteReadState,
}

impl BackupPeerClient {
    /// Sends `request` and decodes the response.
    pub(crate) async fn call<T: Decode<()>>(
        self,
        shard: ShardId,
        request: impl FnOnce(Reply<T>) -> BackupRequest,
        deadline: Instant,
    ) -> Result<T, CallError> {
        self.send(shard, |reply| RemoteRead::Backup(request(reply)), deadline).await
    }

    /// Like [`BackupPeerClient::call`], for any request that goes to a specific node.
    pub(crate) async fn send<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: impl FnOnce(Reply<T>) -> RemoteRead,
        deadline: Instant,
    ) -> Result<T, CallError> {
        let body = RemoteReadRequest::to_bytes(read(Reply::new()), 0, deadline);
        let response = self.send_body(shard, body, deadline).await?;
        codec::decode(&response).map_err(CallError::InvalidResponse)
    }

    fn send_body(
        &self,
        shard: ShardId,
        body: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move {
            if self.node == self.remote_reads.node {
                let response = timeout_at(deadline, self.remote_reads.handle_call(shard, &body)).await;
                return response.unwrap_or(Err(PeerRefusal::Expired)).map_err(CallError::Local);
            }

            let call = self.remote_reads.peers.call(self.node, shard.0, RemoteReadCall::KIND, body, deadline);
            call.await.map_err(CallError::Peer)
        })
    }
}
