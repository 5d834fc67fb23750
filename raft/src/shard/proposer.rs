//! Submits batches to Raft strictly in order, and awaits their results concurrently.

use std::sync::{Arc, OnceLock};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use tokio::sync::mpsc;

use super::flights::FLIGHTS_MAX;
use super::inbox::{Inbox, Work};
use super::machine::Raft;
use super::message::Message;
use super::request::Leadership;
use crate::types::{LeaderId, Payload};

pub(super) struct Proposed {
    pub(super) nonce: u64,
    pub(super) leadership: Leadership,
    pub(super) payload: Payload,
}

/// Handle for submitting batches. The core has at most [`INFLIGHT_MAX`] in flight per term.
pub(super) struct Proposer {
    queue: mpsc::Sender<Proposed>,
    inbox: Arc<Inbox>,
    task: Option<Proposing>,
}

/// Background task that serves a [`Proposer`].
pub(super) struct Proposing {
    queue: mpsc::Receiver<Proposed>,
    raft: Arc<OnceLock<Raft>>,
    inbox: Arc<Inbox>,
}

impl Proposer {
    /// Creates a proposer that reports lost batches to `inbox`.
    pub(super) fn new(raft: Arc<OnceLock<Raft>>, inbox: Arc<Inbox>) -> Proposer {
        let (queue, proposals) = mpsc::channel(4 * FLIGHTS_MAX);
        let task = Proposing { queue: proposals, raft, inbox: Arc::clone(&inbox) };
        Proposer { queue, inbox, task: Some(task) }
    }

    /// Takes the background task, which the caller must run.
    pub(super) fn take_task(&mut self) -> Option<Proposing> {
        self.task.take()
    }

    /// Queues a batch. If the queue is full, which requires several terms in quick succession, the batch is
    /// reported as definitely lost.
    pub(super) fn propose(&self, proposed: Proposed) {
        if let Err(mpsc::error::TrySendError::Full(proposed) | mpsc::error::TrySendError::Closed(proposed)) =
            self.queue.try_send(proposed)
        {
            self.inbox.push(Work::Tell(Message::Lost { nonce: proposed.nonce, certainly: true }));
        }
    }
}

impl Proposing {
    /// Submits batches until the [`Proposer`] is dropped.
    pub(super) async fn run(mut self) {
        let mut waiting = FuturesUnordered::new();
        loop {
            tokio::select! {
                proposed = self.queue.recv() => {
                    let Some(proposed) = proposed else { return };
                    waiting.push(self.hand_over(proposed).await);
                }
                Some((nonce, lost)) = waiting.next(), if !waiting.is_empty() => {
                    if let Some(certainly) = lost {
                        self.inbox.push(Work::Tell(Message::Lost { nonce, certainly }));
                    }
                }
            }
        }
    }

    /// Enqueues a batch in Raft and returns a future for its nonce and result: `None` if it was applied, or
    /// `Some(is_certain)` if it was lost.
    async fn hand_over(&self, proposed: Proposed) -> impl Future<Output = (u64, Option<bool>)> + use<> {
        let (responder, done) = ProgressResponder::complete_only();
        let handed_over = match self.raft.get() {
            // The group is not running yet, so it has no leader.
            None => Err(true),
            Some(raft) => {
                let write = raft.write(proposed.payload).with_leader(LeaderId::from(proposed.leadership));
                write.responder(responder).await.map_err(|_ended| false)
            }
        };
        async move {
            let lost = match handed_over {
                Err(certainly) => Some(certainly),
                Ok(()) => match done.await {
                    Ok(Ok(_applied)) => None,
                    Ok(Err(ClientWriteError::ForwardToLeader(_))) => Some(true),
                    Ok(Err(_discarded)) => Some(false),
                    Err(_gone) => Some(false),
                },
            };
            (proposed.nonce, lost)
        }
    }
}
