//! Passes appends (`AppendEntries` requests) to openraft in arrival order. Each queue serves one shard on one
//! connection. An append is submitted without waiting for the previous append to be durable.
//!
//! A *replication stream* is a sequence of pipelined appends with the same `stream_id`. If an append fails,
//! the later appends of that stream are refused.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::mpsc;

use super::PeerRequestHandler;
use super::responder::Responder;
use crate::peer::{PeerRefusal, wire};
use crate::types::RaftTypes;

/// Maximum number of queued appends, and also of appends in flight in openraft. The value is twice the number
/// that a sender keeps in flight by default (`Options::appends_in_flight_max`).
const QUEUED_APPENDS_MAX: usize = 128;

#[derive(Debug)]
pub(super) struct IncomingAppend {
    pub(super) stream_id: u64,
    pub(super) append: AppendEntriesRequest<RaftTypes>,
    pub(super) responder: Responder,
}

#[derive(Debug)]
pub(super) struct AppendQueue {
    sender: mpsc::Sender<IncomingAppend>,
}

impl AppendQueue {
    /// Returns the queue and the future that serves it until the queue is dropped.
    pub(super) fn new<H: PeerRequestHandler>(
        handler: Arc<H>,
        shard: u16,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (sender, queued) = mpsc::channel(QUEUED_APPENDS_MAX);
        (Self { sender }, serve_appends(handler, shard, queued))
    }

    /// Queues an append or refuses it. Never waits, so that the task that reads the connection is not
    /// blocked.
    pub(super) fn push(&self, incoming: IncomingAppend) {
        match self.sender.try_send(incoming) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(incoming)) => {
                incoming.responder.refuse_now(&PeerRefusal::Busy)
            }
            Err(mpsc::error::TrySendError::Closed(incoming)) => {
                incoming.responder.refuse_now(&PeerRefusal::Stopping)
            }
        }
    }
}

async fn serve_appends<H: PeerRequestHandler>(
    handler: Arc<H>,
    shard: u16,
    mut queued: mpsc::Receiver<IncomingAppend>,
) {
    let mut next_append = queued.recv().await;
    let mut failed_stream_id = None;
    while let Some(incoming) = next_append {
        if failed_stream_id == Some(incoming.stream_id) {
            incoming.responder.refuse(&PeerRefusal::PipelineFailed).await;
            next_append = queued.recv().await;
            continue;
        }

        let Some(raft) = handler.raft_group(shard) else {
            handler.on_unknown_shard(shard, true);
            incoming.responder.refuse(&PeerRefusal::UnknownShard).await;
            next_append = queued.recv().await;
            continue;
        };

        handler.on_replication_start(shard, incoming.append.prev_log_id);
        let stream_id = incoming.stream_id;
        let (raft_input, appends) = mpsc::channel(QUEUED_APPENDS_MAX);
        let results = raft.stream_append(receiver_stream(appends));
        let mut pipeline = AppendPipeline { stream_id, raft_input, in_flight: VecDeque::new() };
        pipeline.submit(incoming);

        match pipeline.run(pin!(results), &mut queued).await {
            PipelineExit::Failed => {
                failed_stream_id = Some(stream_id);
                next_append = queued.recv().await;
            }
            PipelineExit::Superseded(next) => next_append = Some(next),
            PipelineExit::Closed => next_append = None,
        }
    }
}

/// Connects one replication stream to openraft's append stream.
struct AppendPipeline {
    stream_id: u64,
    raft_input: mpsc::Sender<AppendEntriesRequest<RaftTypes>>,
    /// Responders of the appends submitted to openraft, oldest first.
    in_flight: VecDeque<Responder>,
}

enum PipelineExit {
    /// An append failed, which also fails all appends in flight.
    Failed,
    /// The next append belongs to a different replication stream.
    Superseded(IncomingAppend),
    /// The connection closed.
    Closed,
}

impl AppendPipeline {
    /// Submits an append to openraft. The `raft_input` channel is never full, because at most
    /// `QUEUED_APPENDS_MAX` appends are in flight.
    fn submit(&mut self, incoming: IncomingAppend) {
        let IncomingAppend { append, responder, .. } = incoming;
        match self.raft_input.try_send(append) {
            Ok(()) => self.in_flight.push_back(responder),
            Err(_) => responder.refuse_now(&PeerRefusal::Abandoned),
        }
    }

    async fn run<R>(
        mut self,
        mut results: Pin<&mut R>,
        queued: &mut mpsc::Receiver<IncomingAppend>,
    ) -> PipelineExit
    where
        R: Stream<Item = Result<AppendResult<RaftTypes>, openraft::errors::Fatal<RaftTypes>>>,
    {
        loop {
            tokio::select! {
                biased;
                result = results.next(), if !self.in_flight.is_empty() => {
                    if !self.respond(result).await {
                        self.fail_in_flight().await;
                        return PipelineExit::Failed;
                    }
                }
                next = queued.recv(), if self.in_flight.len() < QUEUED_APPENDS_MAX => match next {
                    Some(next) if next.stream_id == self.stream_id => self.submit(next),
                    Some(next) => {
                        self.drain(results).await;
                        return PipelineExit::Superseded(next);
                    }
                    None => return PipelineExit::Closed,
                },
            }
        }
    }

    /// Responds to the oldest append. Returns `false` if that append failed. A failure ends openraft's
    /// stream.
    async fn respond<E: std::fmt::Display>(
        &mut self,
        result: Option<Result<AppendResult<RaftTypes>, E>>,
    ) -> bool {
        let Some(responder) = self.in_flight.pop_front() else {
            return false;
        };
        match result {
            Some(Ok(result)) => {
                let is_ok = result.is_ok();
                responder.respond(&wire::AppendResponse::from(result)).await;
                is_ok
            }
            Some(Err(fatal)) => {
                responder.refuse(&PeerRefusal::failed(fatal)).await;
                false
            }
            None => {
                responder.refuse(&PeerRefusal::Abandoned).await;
                false
            }
        }
    }

    /// Refuses the appends that follow the failed append. openraft may or may not have processed them.
    async fn fail_in_flight(&mut self) {
        for responder in self.in_flight.drain(..) {
            responder.refuse(&PeerRefusal::PipelineFailed).await;
        }
    }

    /// Responds to the in-flight appends without accepting new ones.
    async fn drain<R>(mut self, mut results: Pin<&mut R>)
    where
        R: Stream<Item = Result<AppendResult<RaftTypes>, openraft::errors::Fatal<RaftTypes>>>,
    {
        while !self.in_flight.is_empty() {
            let result = results.next().await;
            if !self.respond(result).await {
                return self.fail_in_flight().await;
            }
        }
    }
}

fn receiver_stream(
    appends: mpsc::Receiver<AppendEntriesRequest<RaftTypes>>,
) -> impl Stream<Item = AppendEntriesRequest<RaftTypes>> {
    futures_util::stream::unfold(appends, |mut appends| async move {
        let append = appends.recv().await?;
        Some((append, appends))
    })
}
