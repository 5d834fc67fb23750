//! Reads of a shard that this node does not hold: [`call::REMOTE_READ`].
//!
//! A read method of [`Node`] that finds no serving replica sends a [`Read`] to a node that has one. There,
//! [`Node::serve_reads`] runs the same method.

mod lists;
mod serve;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{BuyerId, LogTime, OrderId, ReservationId, ShardId, SubmitError, codec};
pub use lists::{LocalLists, PageQuery};
use raft::peer::{Peers, Refusal};
use raft::types::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use crate::archive::Target;
use crate::{Node, call};

/// Timeout for a read that needs a few disk accesses. It is below a client's timeout, because a call must
/// reach its own deadline for the next call to avoid a replica that hangs.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum queued reads, and also maximum reads in progress.
const READS_MAX: usize = 1_024;

/// A read that another node executes. Variant order is part of the peer protocol: add new variants at the
/// end. [`serve`] shows the response type of each variant.
#[derive(Encode, Decode)]
pub(crate) enum Read {
    Events {
        after: u64,
        limit: usize,
    },
    EventSequence,
    OldestEventCursor,
    EventCursorAt(LogTime),
    Consumers,
    Locate {
        target: Target,
        generation_min: u64,
    },
    RestoreErasedOrders(BuyerId),
    ReservationCursor(ReservationId),
    OrderCursor(OrderId),
    Reservations(PageQuery<ReservationStatus>),
    Orders(PageQuery<OrderStatus>),
    JournalPage {
        after: u64,
        through: u64,
    },
    ArchiveFile {
        id: ArchiveFileId,
        log_index: u64,
    },
    OpenSnapshot,
    /// Addressed to one node, which need not hold the shard.
    Export(ExportRequest),
}

/// A request about the state that one node keeps for a backup. `id` identifies a download or a cut.
///
/// A product's stock can be split over several shards (lanes). A cut is a set of snapshots ("captures") of
/// those shards that agree on the stock moved between them.
#[derive(Encode, Decode)]
pub(crate) enum ExportRequest {
    PauseLanes {
        id: u64,
    },
    Capture {
        id: u64,
    },
    /// Ends the pause that `PauseLanes` started. If the cut is incomplete, also drops its snapshots.
    EndCut {
        id: u64,
        is_complete: bool,
    },
    OpenCapture {
        id: u64,
    },
    Chunk {
        id: u64,
        offset: u64,
    },
}

#[derive(Encode, Decode)]
pub(crate) struct Request {
    /// The sequence number of the event that the replica must have applied before it reads.
    sequence_min: u64,
    timeout_ms: u32,
    read: Read,
}

impl Request {
    fn to_bytes(read: Read, sequence_min: u64, deadline: Instant) -> Bytes {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        codec::encode(&Request { sequence_min, timeout_ms, read }).into()
    }
}

struct QueuedRead {
    shard: ShardId,
    request: Request,
    reply: oneshot::Sender<Result<Bytes, Refusal>>,
}

/// The queue of reads that other nodes sent to this node, and the freshness that this node requires of the
/// reads that it sends. Clones share both.
#[derive(Clone)]
pub(crate) struct RemoteReads {
    queue: mpsc::Sender<QueuedRead>,
    receiver: Arc<Mutex<Option<mpsc::Receiver<QueuedRead>>>>,
    /// For each shard, the event sequence number that a replica must have applied to answer this node's
    /// reads.
    sequences_min: Arc<[AtomicU64]>,
}

impl RemoteReads {
    pub(crate) fn new(shards: u16) -> RemoteReads {
        let (queue, receiver) = mpsc::channel(READS_MAX);
        let sequences_min = (0..shards).map(|_| AtomicU64::new(0)).collect();
        RemoteReads { queue, receiver: Arc::new(Mutex::new(Some(receiver))), sequences_min }
    }

    /// Handles [`call::REMOTE_READ`].
    pub(crate) async fn handle_call(&self, shard: ShardId, body: &[u8]) -> Result<Bytes, Refusal> {
        let (request, (reply, response)) =
            (codec::decode(body).map_err(Refusal::failed)?, oneshot::channel());
        self.queue.try_send(QueuedRead { shard, request, reply }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Refusal::Busy,
            mpsc::error::TrySendError::Closed(_) => Refusal::Stopping,
        })?;
        response.await.map_err(|_| Refusal::Stopping)?
    }
}

/// Sends [`ExportRequest`]s to one node, which may be this one.
#[derive(Clone)]
pub(crate) struct ExportClient {
    node: NodeId,
    is_local: bool,
    reads: RemoteReads,
    peers: Peers,
}

impl ExportClient {
    /// Sends `request` and decodes the response. The error is a message for logging.
    pub(crate) async fn call<T: Decode<()>>(
        &self,
        shard: ShardId,
        request: ExportRequest,
        deadline: Instant,
    ) -> Result<T, String> {
        let body = Request::to_bytes(Read::Export(request), 0, deadline);
        let response = if self.is_local {
            let response = timeout_at(deadline, self.reads.handle_call(shard, &body)).await;
            response.unwrap_or(Err(Refusal::Expired)).map_err(|refusal| refusal.to_string())?
        } else {
            let response = self.peers.call(self.node, shard.0, call::REMOTE_READ, body, deadline).await;
            response.map_err(|error| error.to_string())?
        };
        codec::decode(&response).map_err(|error| error.to_string())
    }
}

impl Node {
    /// Makes this node's later remote reads of `shard` include all events up to `sequence`.
    pub fn require_sequence(&self, shard: ShardId, sequence: u64) {
        if let Some(sequence_min) = self.reads.sequences_min.get(usize::from(shard.0)) {
            sequence_min.fetch_max(sequence, Ordering::Relaxed);
        }
    }

    /// Runs `read` on a serving replica of another node.
    pub(crate) async fn read_remote<T: Decode<()>>(
        &self,
        shard: ShardId,
        read: Read,
        timeout: Duration,
    ) -> Result<T, SubmitError> {
        let sequence_min =
            self.reads.sequences_min.get(usize::from(shard.0)).ok_or(SubmitError::Unavailable)?;
        let deadline = Instant::now() + timeout;
        let body = Request::to_bytes(read, sequence_min.load(Ordering::Relaxed), deadline);
        // Boxed so that this path does not enlarge the futures of local reads.
        let response =
            Box::pin(self.directory.call_replica(shard, call::REMOTE_READ, body, deadline)).await?;
        codec::decode(&response).map_err(|error| {
            debug!(%shard, %error, "cannot decode the response to a remote read");
            SubmitError::Unavailable
        })
    }

    pub(crate) fn export_client(&self, node: NodeId) -> ExportClient {
        let is_local = node == self.config.node;
        ExportClient { node, is_local, reads: self.reads.clone(), peers: self.peers.clone() }
    }
}
