//! Submits batches of commands to Raft strictly in order, and awaits their results concurrently.

use std::sync::{Arc, OnceLock};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use raft::types::{LeaderId, Payload};
use tokio::sync::mpsc;

use super::inflight_batches::INFLIGHT_BATCHES_MAX;
use crate::replica::shard::inbox::{InternalWork, ShardInbox};
use crate::replica::shard::message::{BatchLoss, ShardMessage};
use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::state_machine::Raft;

pub(crate) struct ProposeRequest {
    /// Identifies the batch if it has to be reported as lost.
    pub(crate) nonce: u64,
    pub(crate) leader_term: LeaderTerm,
    pub(crate) payload: Payload,
}

/// Handle for submitting batches. The leader has at most [`INFLIGHT_BATCHES_MAX`] batches in flight per term.
pub(crate) struct Proposer {
    queue: mpsc::Sender<ProposeRequest>,
    inbox: Arc<ShardInbox>,
    task: Option<ProposerTask>,
}

pub(crate) struct ProposerTask {
    queue: mpsc::Receiver<ProposeRequest>,
    raft: Arc<OnceLock<Raft>>,
    inbox: Arc<ShardInbox>,
}

impl Proposer {
    /// Creates a proposer. If Raft rejects a batch or does not report its outcome, the proposer sends
    /// `BatchLost` to `inbox`.
    pub(crate) fn new(raft: Arc<OnceLock<Raft>>, inbox: Arc<ShardInbox>) -> Proposer {
        let (queue, receiver) = mpsc::channel(4 * INFLIGHT_BATCHES_MAX);
        let task = ProposerTask { queue: receiver, raft, inbox: Arc::clone(&inbox) };
        Proposer { queue, inbox, task: Some(task) }
    }

    /// Takes the background task, which the caller must run.
    pub(crate) fn take_task(&mut self) -> Option<ProposerTask> {
        self.task.take()
    }

    /// Queues a batch, or reports it as certainly lost if the queue is full. The queue has room for four
    /// times the per-term limit of in-flight batches, so it fills only when Raft terms change in quick
    /// succession.
    pub(crate) fn propose(&self, request: ProposeRequest) {
        if let Err(mpsc::error::TrySendError::Full(request) | mpsc::error::TrySendError::Closed(request)) =
            self.queue.try_send(request)
        {
            report(&self.inbox, LostBatch { nonce: request.nonce, loss: BatchLoss::Certain });
        }
    }
}

struct LostBatch {
    nonce: u64,
    loss: BatchLoss,
}

fn report(inbox: &ShardInbox, LostBatch { nonce, loss }: LostBatch) {
    inbox.push_work(InternalWork::Message(ShardMessage::BatchLost { nonce, loss }));
}

impl ProposerTask {
    /// Submits batches until the [`Proposer`] is dropped.
    pub(crate) async fn run(mut self) {
        let mut pending_results = FuturesUnordered::new();
        loop {
            tokio::select! {
                request = self.queue.recv() => {
                    let Some(request) = request else { return };
                    // Wait until Raft has the batch. The next one was admitted on the assumption that it comes later.
                    pending_results.push(self.submit(request).await);
                }
                Some(result) = pending_results.next(), if !pending_results.is_empty() => {
                    // A success needs no report, because the actor has seen the batch when it applied it.
                    if let Err(lost) = result {
                        report(&self.inbox, lost);
                    }
                }
            }
        }
    }

    /// Enqueues a batch in Raft. The returned future ends when the batch is applied or lost.
    async fn submit(&self, request: ProposeRequest) -> impl Future<Output = Result<(), LostBatch>> + use<> {
        let (responder, write_result) = ProgressResponder::complete_only();
        let submit_result = match self.raft.get() {
            // Raft has not started on this replica yet.
            None => Err(BatchLoss::Certain),
            Some(raft) => {
                let write = raft.write(request.payload).with_leader(LeaderId::from(request.leader_term));
                write.responder(responder).await.map_err(|_stopped| BatchLoss::MayStillCommit)
            }
        };

        async move {
            let loss = match submit_result {
                Err(loss) => loss,
                Ok(()) => match write_result.await {
                    Ok(Ok(_applied)) => return Ok(()),
                    Ok(Err(ClientWriteError::ForwardToLeader(_))) => BatchLoss::Certain,
                    // This node removed the entry from its log, but another may have it and become the leader.
                    Ok(Err(_discarded)) => BatchLoss::MayStillCommit,
                    Err(_dropped) => BatchLoss::MayStillCommit,
                },
            };
            Err(LostBatch { nonce: request.nonce, loss })
        }
    }
}
