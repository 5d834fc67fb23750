//! Forwards reads of a shard that this node does not store, using the peer call [`call_kind::REMOTE_READ`].
//!
//! If a read method of [`Node`] finds no usable local replica, it sends a [`RemoteRead`] to a node that has
//! one. There, [`Node::serve_remote_reads`] runs the same method.

mod reservation_and_order_pages;
mod serve;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{BuyerId, OrderId, ReservationId, ShardId, SubmitError, UnixMillis, codec};
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
pub use reservation_and_order_pages::{LocalReservationsAndOrders, PageQuery};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::order_archive::OrderRef;
use crate::{Node, call_kind};

/// Timeout for a read that needs a few disk accesses. It must be shorter than the client's timeout. This node
/// learns to avoid a hung replica only when this timeout expires, not when the client gives up.
pub(crate) const REMOTE_READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The limit on queued reads. The same limit applies separately to reads in progress.
const PENDING_READS_MAX: usize = 1_024;

/// A read that another node executes. Variant order is part of the peer protocol: add new variants at the
/// end. [`serve`] shows the response type of each variant.
#[derive(Encode, Decode)]
pub(crate) enum RemoteRead {
    Events {
        after_sequence: u64,
        limit: usize,
    },
    AppliedEventSequence,
    OldestEventCursor,
    EventCursorAt(UnixMillis),
    EventConsumerPositions,
    LocateOrder {
        target: OrderRef,
        /// The replica answers only if at least this many commands have changed its order archive.
        archive_generation_min: u64,
    },
    RestoreErasedOrders(BuyerId),
    ReservationPageCursor(ReservationId),
    OrderPageCursor(OrderId),
    Reservations(PageQuery<ReservationStatus>),
    Orders(PageQuery<OrderStatus>),
    EventJournalPage {
        after_sequence: u64,
        through_sequence: u64,
    },
    ArchiveFile {
        id: ArchiveFileId,
        log_index: u64,
    },
    OpenBackupSnapshot,
    /// A backup request. It goes to a specific node, which need not store the shard.
    Backup(BackupRequest),
    /// Compacts the log of a specific node, which need not store the shard.
    CompactLog,
}

/// A request about the snapshots that one node keeps for a backup. `id` identifies a download or a cut.
///
/// A cut is a consistent set of snapshots of several shards. It is needed when a product's stock is split
/// over those shards. Stock transfers between lanes are paused while a cut is taken.
#[derive(Encode, Decode)]
pub(crate) enum BackupRequest {
    PauseLaneTransfers {
        id: u64,
    },
    TakeCutSnapshot {
        id: u64,
    },
    /// Ends the pause that `PauseLaneTransfers` started. If the cut is incomplete, also drops its snapshots.
    EndCut {
        id: u64,
        is_complete: bool,
    },
    OpenCutSnapshot {
        id: u64,
    },
    ReadChunk {
        id: u64,
        offset: u64,
    },
}

#[derive(Encode, Decode)]
pub(crate) struct RemoteReadRequest {
    /// The replica must have applied the event with this sequence number before it reads.
    sequence_min: u64,
    timeout_ms: u32,
    read: RemoteRead,
}

impl RemoteReadRequest {
    fn to_bytes(read: RemoteRead, sequence_min: u64, deadline: Instant) -> Bytes {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        codec::encode(&RemoteReadRequest { sequence_min, timeout_ms, read }).into()
    }
}

struct QueuedRead {
    shard: ShardId,
    request: RemoteReadRequest,
    reply: oneshot::Sender<Result<Bytes, PeerRefusal>>,
}

/// Queues the reads that other nodes send to this node, and tracks how up to date a replica must be to answer
/// this node's own reads. Clones share this state.
#[derive(Clone)]
pub(crate) struct RemoteReadState {
    queue_sender: mpsc::Sender<QueuedRead>,
    queue_receiver: Arc<Mutex<Option<mpsc::Receiver<QueuedRead>>>>,
    /// For each shard, the event sequence number that a replica must have applied to answer this node's
    /// reads.
    required_event_sequences: Arc<[AtomicU64]>,
}

impl RemoteReadState {
    pub(crate) fn new(shard_count: u16) -> RemoteReadState {
        let (queue_sender, receiver) = mpsc::channel(PENDING_READS_MAX);
        let required_event_sequences = (0..shard_count).map(|_| AtomicU64::new(0)).collect();
        RemoteReadState {
            queue_sender,
            queue_receiver: Arc::new(Mutex::new(Some(receiver))),
            required_event_sequences,
        }
    }

    /// Handles [`call_kind::REMOTE_READ`].
    pub(crate) async fn handle_call(&self, shard: ShardId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let request = codec::decode(body).map_err(PeerRefusal::failed)?;
        let (reply, response) = oneshot::channel();
        self.queue_sender.try_send(QueuedRead { shard, request, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => PeerRefusal::Busy,
            mpsc::error::TrySendError::Closed(_) => PeerRefusal::Stopping,
        })?;
        response.await.map_err(|_| PeerRefusal::Stopping)?
    }
}

/// Sends [`BackupRequest`]s to one node, which may be this one.
#[derive(Clone)]
pub(crate) struct BackupPeerClient {
    node: NodeId,
    is_local: bool,
    remote_reads: RemoteReadState,
    peers: PeerPool,
}

impl BackupPeerClient {
    /// Sends `request` and decodes the response. The error is a message for logging.
    pub(crate) async fn call<T: Decode<()>>(
        &self,
        shard: ShardId,
        request: BackupRequest,
        deadline: Instant,
    ) -> Result<T, String> {
        self.send(shard, RemoteRead::Backup(request), deadline).await
    }

    /// Like [`BackupPeerClient::call`], for any request that goes to a specific node.
    pub(crate) async fn send<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: RemoteRead,
        deadline: Instant,
    ) -> Result<T, String> {
        let body = RemoteReadRequest::to_bytes(read, 0, deadline);
        let response = if self.is_local {
            let response = timeout_at(deadline, self.remote_reads.handle_call(shard, &body)).await;
            response.unwrap_or(Err(PeerRefusal::Expired)).map_err(|refusal| refusal.to_string())?
        } else {
            let response = self.peers.call(self.node, shard.0, call_kind::REMOTE_READ, body, deadline).await;
            response.map_err(|error| error.to_string())?
        };
        codec::decode(&response).map_err(|error| error.to_string())
    }
}

impl Node {
    /// Makes this node's later remote reads of `shard` include all events up to `sequence`.
    pub fn require_event_sequence(&self, shard: ShardId, sequence: u64) {
        if let Some(sequence_min) = self.remote_reads.required_event_sequences.get(usize::from(shard.0)) {
            sequence_min.fetch_max(sequence, Ordering::Relaxed);
        }
    }

    /// Runs `read` on another node that has a usable replica of `shard`.
    pub(crate) async fn read_remote<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: RemoteRead,
        timeout: Duration,
    ) -> Result<T, SubmitError> {
        let sequence_min = self
            .remote_reads
            .required_event_sequences
            .get(usize::from(shard.0))
            .ok_or(SubmitError::Unavailable)?;
        let deadline = Instant::now() + timeout;
        let body = RemoteReadRequest::to_bytes(read, sequence_min.load(Ordering::Relaxed), deadline);
        // Boxed so that this path does not enlarge the futures of local reads.
        let response =
            Box::pin(self.cluster_view.call_replica(shard, call_kind::REMOTE_READ, body, deadline)).await?;
        codec::decode(&response).map_err(|error| {
            debug!(%shard, %error, "cannot decode the response to a remote read");
            SubmitError::Unavailable
        })
    }

    pub(crate) fn backup_peer_client(&self, node: NodeId) -> BackupPeerClient {
        let is_local = node == self.config.node;
        BackupPeerClient {
            node,
            is_local,
            remote_reads: self.remote_reads.clone(),
            peers: self.peer_pool.clone(),
        }
    }
}
