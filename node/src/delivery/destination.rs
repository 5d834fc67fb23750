//! The interface that webhooks and sinks implement.

use bincode::{Decode, Encode};
use engine::{Event, ShardId};

/// A consumer's replicated position in one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerPosition {
    /// The sequence number of the last event that was delivered.
    pub cursor: u64,
    /// The number of replays: times that an operator has moved the cursor.
    pub replay_count: u32,
}

/// Consecutive events of one shard, of all types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventBatch {
    pub shard: ShardId,
    /// The position before this batch and before any missed events.
    pub start_position: ConsumerPosition,
    /// The number of events before the first one that were dropped without being delivered.
    pub missed_count: u64,
    /// Never empty.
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
    /// The destination stores its own cursor and cannot continue with this batch. Delivery calls `resume`
    /// again.
    #[error("the destination's cursor has moved")]
    CursorMoved,
}

/// A receiver of events. Calls for different shards run concurrently, and any call may be cancelled.
pub trait EventDestination: Send + Sync + 'static {
    /// Returns the maximum number of wanted events in a batch. A batch also ends at about 4 MiB.
    fn batch_events_max(&self) -> usize;

    /// Returns whether the destination needs `event`. Batches still contain the unwanted events, but a batch
    /// with neither wanted nor missed events is skipped. A destination that stores its own cursor must want
    /// every event.
    fn wants(&self, _event: &Event) -> bool {
        true
    }

    /// Returns the cursor after which to deliver. It is called when this node becomes the shard's leader,
    /// after a replay, and after [`DeliveryError::CursorMoved`]. It may take long, and is retried if it
    /// fails.
    fn resume(
        &self,
        _shard: ShardId,
        position: ConsumerPosition,
    ) -> impl Future<Output = Result<u64, DeliveryError>> + Send {
        async move { Ok(position.cursor) }
    }

    /// For a destination that stores its own cursor, checks that the cursor is still at `position`. It is
    /// called while the shard is idle, when no delivery would reveal that the destination has lost data.
    fn verify_cursor(
        &self,
        _shard: ShardId,
        _position: ConsumerPosition,
    ) -> impl Future<Output = Result<(), DeliveryError>> + Send {
        async { Ok(()) }
    }

    /// Delivers `batch` durably, or fails within a bounded time.
    fn deliver(&self, batch: &EventBatch) -> impl Future<Output = Result<(), DeliveryError>> + Send;

    /// Reports that the `missed_count` events after `start_position` were dropped. It is called when no later event is
    /// readable yet. Returns whether the cursor can advance past the dropped events. If not, the next batch
    /// reports them.
    fn report_missed(
        &self,
        _shard: ShardId,
        _after: ConsumerPosition,
        _missed: u64,
    ) -> impl Future<Output = Result<bool, DeliveryError>> + Send {
        async { Ok(false) }
    }
}
