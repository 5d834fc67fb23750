//! The interface for delivering a shard's events to an external system, such as a webhook or a database.

use std::time::Duration;

use async_trait::async_trait;
use engine::{Event, ShardId};

use crate::jobs::delivery::ConsumerPosition;

/// Consecutive events of one shard. They are not filtered by type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventBatch {
    pub shard: ShardId,
    /// The destination's position before this batch. The events that `missed_count` counts come next,
    /// followed by `events`.
    pub start_position: ConsumerPosition,
    /// The number of events directly before `events` that the shard deleted before they could be delivered.
    pub missed_count: u64,
    /// The events to deliver. There is always at least one.
    pub events: Vec<Event>,
}

/// A failed delivery. The text names the cause and the remedy, and has no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    /// The destination responded with an error. The same batch is retried.
    #[error("{0}")]
    Refused(String),
    /// The destination did not respond. The same batch is retried.
    #[error("{0}")]
    Unreachable(String),
    /// An HTTP request failed in a way that can affect the size or the time of the next one.
    #[error("{}", .0.reason)]
    Request(FailedRequest),
    /// The destination stores its own cursor, and that cursor does not match this batch. The caller then
    /// calls [`EventDestination::resume_cursor`] again.
    #[error("the destination's cursor has moved")]
    CursorMoved,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRequest {
    pub reason: String,
    pub has_response: bool,
    pub oversize: Oversize,
    /// The delay that the destination asked for.
    pub retry_after: Option<Duration>,
}

/// Whether a batch failed because of its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oversize {
    No,
    /// The failure also has other causes, and the destination may have processed the batch.
    Possibly,
    Yes,
}

impl DeliveryError {
    pub(super) fn oversize(&self) -> Oversize {
        if let DeliveryError::Request(request) = self { request.oversize } else { Oversize::No }
    }

    pub(super) fn retry_after(&self) -> Option<Duration> {
        if let DeliveryError::Request(request) = self { request.retry_after } else { None }
    }
}

/// A receiver of events. Calls for different shards run concurrently, and any call may be cancelled.
#[async_trait]
pub trait EventDestination: Send + Sync + 'static {
    /// Returns the maximum events per batch, counting only those that `wants` accepts. A batch also ends at
    /// about 4 MiB, and is smaller for a while after one was too large.
    fn batch_events_max(&self) -> usize;

    /// Returns whether the destination needs `event`. Batches still contain the unwanted events, but a batch
    /// with neither wanted nor missed events is not delivered. A destination that stores its own cursor must
    /// want every event.
    fn wants(&self, _event: &Event) -> bool {
        true
    }

    /// Returns the cursor after which delivery continues. This method is called when this node becomes the
    /// shard's leader, after an operator starts a replay, and after [`DeliveryError::CursorMoved`]. It may
    /// take long, and is retried if it fails.
    async fn resume_cursor(&self, _shard: ShardId, position: ConsumerPosition) -> Result<u64, DeliveryError> {
        Ok(position.cursor)
    }

    /// If the destination stores its own cursor, checks that the cursor is still at `position`. This method
    /// is called while the shard has no new events, because data loss at the destination would otherwise go
    /// unnoticed until the next batch.
    async fn verify_cursor(&self, _shard: ShardId, _position: ConsumerPosition) -> Result<(), DeliveryError> {
        Ok(())
    }

    /// Delivers `batch` durably, or fails within a bounded time.
    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError>;

    /// Tells the destination that the `_missed_count` events after `_start_position` were deleted before
    /// delivery. This method is called only if no later event is available to deliver yet. Returns whether
    /// the cursor may advance past the deleted events. If it may not, the next batch reports them in its
    /// `missed_count`.
    async fn report_missed(
        &self,
        _shard: ShardId,
        _start_position: ConsumerPosition,
        _missed_count: u64,
    ) -> Result<bool, DeliveryError> {
        Ok(false)
    }
}
