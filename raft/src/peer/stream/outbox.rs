//! Two-priority queue of frames waiting to be written to a connection.

use tokio::sync::mpsc::{self, error::TrySendError};

use super::Outgoing;

/// Priority of a frame. Urgent frames are written first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// Small, latency-critical frames: votes, heartbeats, their responses, and pings.
    Urgent,
    /// All other frames, in order.
    Bulk,
}

/// The connection is closed and the frame was not sent.
#[derive(Debug, thiserror::Error)]
#[error("the connection is closed")]
pub(crate) struct Closed;

/// Sending half of the queue.
#[derive(Debug)]
pub(crate) struct Outbox {
    urgent: mpsc::Sender<Outgoing>,
    bulk: mpsc::Sender<Outgoing>,
}

/// Receiving half of the queue, owned by the connection's writer.
#[derive(Debug)]
pub(crate) struct Queued {
    urgent: mpsc::Receiver<Outgoing>,
    bulk: mpsc::Receiver<Outgoing>,
}

/// Creates a queue with the given capacities in frames. The senders' budgets bound the bytes.
pub(crate) fn outbox(urgent_max: usize, bulk_max: usize) -> (Outbox, Queued) {
    let (urgent, urgent_queued) = mpsc::channel(urgent_max);
    let (bulk, bulk_queued) = mpsc::channel(bulk_max);
    (Outbox { urgent, bulk }, Queued { urgent: urgent_queued, bulk: bulk_queued })
}

impl Outbox {
    fn queue(&self, class: Class) -> &mpsc::Sender<Outgoing> {
        match class {
            Class::Urgent => &self.urgent,
            Class::Bulk => &self.bulk,
        }
    }

    /// Queues a frame, waiting for capacity. Cancel safe: the frame is either queued or dropped.
    pub(crate) async fn send(&self, class: Class, frame: Outgoing) -> Result<(), Closed> {
        self.queue(class).send(frame).await.map_err(|_| Closed)
    }

    /// Queues a frame without waiting, or returns it if there is no capacity. Never overtakes a waiter.
    pub(crate) fn send_now(&self, class: Class, frame: Outgoing) -> Result<(), Outgoing> {
        self.queue(class).try_send(frame).map_err(TrySendError::into_inner)
    }

    /// Queues a frame without waiting, or drops it. Returns whether it was queued.
    pub(crate) fn offer(&self, class: Class, frame: Outgoing) -> bool {
        self.send_now(class, frame).is_ok()
    }
}

impl Queued {
    /// Waits for the next frame. Returns `None` once the queue is empty and the sender is dropped.
    pub(super) async fn next(&mut self) -> Option<Outgoing> {
        tokio::select! {
            biased;
            Some(frame) = self.urgent.recv() => Some(frame),
            Some(frame) = self.bulk.recv() => Some(frame),
            else => None,
        }
    }

    /// Returns the next frame without waiting.
    pub(super) fn next_now(&mut self) -> Option<Outgoing> {
        self.urgent.try_recv().or_else(|_| self.bulk.try_recv()).ok()
    }
}
