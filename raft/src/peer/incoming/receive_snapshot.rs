//! Receives a snapshot from a peer and installs it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::storage::{RaftStateMachine, Snapshot};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::PeerRequestHandler;
use super::responder::Responder;
use crate::peer::stream::Backlog;
use crate::peer::{PeerRefusal, SnapshotSink, wire};
use crate::types::{RaftTypes, SnapshotMeta, Vote};

/// Maximum number of queued `SnapshotMessage`s. A short queue is enough, because the peer waits for each
/// response before it sends the next message.
const QUEUED_MESSAGES_MAX: usize = 2;

/// Metadata from the first message of a snapshot transfer.
#[derive(Debug)]
pub(super) struct SnapshotTransferInfo {
    pub(super) shard: u16,
    pub(super) vote: Vote,
    pub(super) meta: SnapshotMeta,
}

/// A message that follows the start of a transfer.
#[derive(Debug)]
pub(super) enum SnapshotMessage {
    Chunk { offset: u64, bytes: Bytes },
    End,
}

/// Conditions that abort a transfer.
#[derive(Debug, Clone)]
pub(super) struct SnapshotTransferLimits {
    /// Timeout for the next `SnapshotMessage`.
    pub(super) idle_timeout: Duration,
    /// Extends that timeout, because the message may be behind the entries of other shards.
    pub(super) backlog: Backlog,
    /// Timeout for openraft to install the snapshot.
    pub(super) install_timeout: Duration,
    /// Cancelled when the connection closes.
    pub(super) connection_closed: CancellationToken,
}

/// A transfer in progress. Dropping it discards the received data.
#[derive(Debug)]
pub(super) struct IncomingSnapshot {
    pub(super) shard: u16,
    messages: mpsc::Sender<(SnapshotMessage, Responder)>,
}

impl IncomingSnapshot {
    /// Returns the transfer and the future that runs it. `responder` answers the request that started the
    /// transfer.
    pub(super) fn new<H: PeerRequestHandler>(
        handler: Arc<H>,
        info: SnapshotTransferInfo,
        responder: Responder,
        limits: SnapshotTransferLimits,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (messages, message_receiver) = mpsc::channel(QUEUED_MESSAGES_MAX);
        let shard = info.shard;
        (Self { shard, messages }, receive_and_install(handler, info, responder, message_receiver, limits))
    }

    /// Returns whether the transfer still accepts messages.
    pub(super) fn is_open(&self) -> bool {
        !self.messages.is_closed()
    }

    /// Queues a message, or refuses it if the queue is full or closed. Never blocks the connection's read
    /// loop.
    pub(super) fn push(&self, message: SnapshotMessage, responder: Responder) {
        if let Err(error) = self.messages.try_send((message, responder)) {
            let (mpsc::error::TrySendError::Full((_, responder))
            | mpsc::error::TrySendError::Closed((_, responder))) = error;
            responder
                .refuse_now(&PeerRefusal::failed("the snapshot transfer has ended or its queue is full"));
        }
    }
}

async fn receive_and_install<H: PeerRequestHandler>(
    handler: Arc<H>,
    info: SnapshotTransferInfo,
    responder: Responder,
    mut messages: mpsc::Receiver<(SnapshotMessage, Responder)>,
    limits: SnapshotTransferLimits,
) {
    let Some(raft) = handler.raft_group(info.shard) else {
        handler.on_unknown_shard(info.shard, true);
        return responder.refuse(&PeerRefusal::UnknownShard).await;
    };

    let mut sink = match handler.create_snapshot_sink(info.shard, &info.meta).await {
        Ok(sink) => sink,
        Err(error) => return responder.refuse(&PeerRefusal::failed(error)).await,
    };
    responder.respond(&()).await;

    let mut received_bytes = 0;
    while let Some((message, responder)) = next_message(&mut messages, &limits).await {
        match message {
            SnapshotMessage::End => return install(&raft, info, sink, responder, limits).await,
            SnapshotMessage::Chunk { offset, .. } if offset != received_bytes => {
                let reason = format!("snapshot chunk has offset {offset}, expected {received_bytes}");
                return responder.refuse(&PeerRefusal::failed(reason)).await;
            }
            SnapshotMessage::Chunk { bytes, .. } => {
                received_bytes += bytes.len() as u64;
                sink = match sink.write(bytes).await {
                    Ok(sink) => sink,
                    Err(error) => return responder.refuse(&PeerRefusal::failed(error)).await,
                };
                responder.respond(&()).await;
            }
        }
    }
}

async fn next_message(
    messages: &mut mpsc::Receiver<(SnapshotMessage, Responder)>,
    limits: &SnapshotTransferLimits,
) -> Option<(SnapshotMessage, Responder)> {
    let mut deadline = Instant::now() + limits.idle_timeout;
    loop {
        match timeout_at(deadline, messages.recv()).await {
            Ok(message) => return message,
            Err(_) => deadline = limits.backlog.extended_deadline(limits.idle_timeout)?,
        }
    }
}

async fn install<M, S>(
    raft: &Raft<RaftTypes, M>,
    info: SnapshotTransferInfo,
    sink: S,
    responder: Responder,
    limits: SnapshotTransferLimits,
) where
    M: RaftStateMachine<RaftTypes>,
    S: SnapshotSink<Snapshot = M::SnapshotData>,
{
    let SnapshotTransferInfo { vote, meta, .. } = info;
    let snapshot = match sink.finish().await {
        Ok(snapshot) => snapshot,
        Err(error) => return responder.refuse(&PeerRefusal::failed(error)).await,
    };
    let installing =
        timeout(limits.install_timeout, raft.install_full_snapshot(vote, Snapshot { meta, snapshot }));
    let installed = tokio::select! {
        installed = installing => installed,
        () = limits.connection_closed.cancelled() => return,
    };
    match installed {
        Ok(Ok(installed)) => {
            responder.respond(&wire::SnapshotInstalled { vote: installed.vote.into() }).await
        }
        Ok(Err(fatal)) => responder.refuse(&PeerRefusal::failed(fatal)).await,
        Err(_) => responder.refuse(&PeerRefusal::Expired).await,
    }
}
