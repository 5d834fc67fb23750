//! Two-priority queue of frames waiting to be written to a connection.

use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::OutgoingFrame;

/// Priority of a frame. Urgent frames are written first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    /// Small, latency-critical frames, such as votes, heartbeats, pings and all responses to Raft requests.
    Urgent,
    /// All other frames. They are written in the order in which they were queued.
    Bulk,
}

/// The connection is closed and the frame was not sent.
#[derive(Debug, thiserror::Error)]
#[error("the connection is closed")]
pub(crate) struct ConnectionClosed;

#[derive(Debug)]
pub(crate) struct SendQueue {
    urgent: mpsc::Sender<OutgoingFrame>,
    bulk: mpsc::Sender<OutgoingFrame>,
}

/// Receiving half of the queue, owned by the connection's writer.
#[derive(Debug)]
pub(crate) struct SendQueueReceiver {
    urgent: mpsc::Receiver<OutgoingFrame>,
    bulk: mpsc::Receiver<OutgoingFrame>,
}

/// Creates a queue with the given capacities in frames. The queue needs no limit in bytes, because the
/// connection already limits its in-flight requests.
pub(crate) fn new_send_queue(urgent_capacity: usize, bulk_capacity: usize) -> (SendQueue, SendQueueReceiver) {
    let (urgent, urgent_rx) = mpsc::channel(urgent_capacity);
    let (bulk, bulk_rx) = mpsc::channel(bulk_capacity);
    (SendQueue { urgent, bulk }, SendQueueReceiver { urgent: urgent_rx, bulk: bulk_rx })
}

impl SendQueue {
    fn sender_for(&self, priority: Priority) -> &mpsc::Sender<OutgoingFrame> {
        match priority {
            Priority::Urgent => &self.urgent,
            Priority::Bulk => &self.bulk,
        }
    }

    /// Queues a frame, waiting for capacity. Cancel safe: the frame is either queued or dropped.
    pub(crate) async fn send(
        &self,
        priority: Priority,
        frame: OutgoingFrame,
    ) -> Result<(), ConnectionClosed> {
        self.sender_for(priority).send(frame).await.map_err(|_| ConnectionClosed)
    }

    /// Queues a frame without waiting, or returns it if there is no capacity. Never overtakes a waiting
    /// [`SendQueue::send`].
    pub(crate) fn try_send(&self, priority: Priority, frame: OutgoingFrame) -> Result<(), OutgoingFrame> {
        self.sender_for(priority).try_send(frame).map_err(TrySendError::into_inner)
    }

    /// Queues a frame without waiting, or drops it. Returns whether it was queued.
    pub(crate) fn send_or_drop(&self, priority: Priority, frame: OutgoingFrame) -> bool {
        self.try_send(priority, frame).is_ok()
    }
}

impl SendQueueReceiver {
    /// Waits for the next frame. Returns `None` once the queue is empty and the sender is dropped.
    pub(super) async fn next(&mut self) -> Option<OutgoingFrame> {
        tokio::select! {
            biased;
            Some(frame) = self.urgent.recv() => Some(frame),
            Some(frame) = self.bulk.recv() => Some(frame),
            else => None,
        }
    }

    /// Returns the next frame without waiting.
    pub(super) fn try_next(&mut self) -> Option<OutgoingFrame> {
        self.urgent.try_recv().or_else(|_| self.bulk.try_recv()).ok()
    }
}
