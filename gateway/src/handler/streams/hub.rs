//! State shared by all server-sent event streams: the limit on open streams, and the channels that carry
//! their updates.

use api_model::StockJson;
use bytes::Bytes;
use engine::{GroupId, ProductId, ReservationId};
use tokio::sync::{Mutex, Notify};

use super::channels::{ChannelsClosed, WatchMap};
use super::stock::{EncodedStockEvent, StockEventSource};
use super::stream_limit::{StreamSlot, StreamSlots};
use crate::backend_api::SubmitError;
use crate::http::limits::{AdaptiveBackoff, ClientPermit};
use crate::http::problem::{ErrorCode, Problem};
use crate::http::stream_metrics::{StreamKind, StreamMetrics};

pub(crate) struct StreamHub {
    pub(super) stock_channels: WatchMap<ProductId, EncodedStockEvent>,
    pub(crate) reservation_channels: WatchMap<ReservationId, ()>,
    pub(super) queue_channels: WatchMap<GroupId, Bytes>,
    /// Notified when a client subscribes to a queue. Wakes the task that polls queue statuses.
    pub(super) queue_subscriber_added: Notify,
    pub(super) slots: StreamSlots,
    backoff: AdaptiveBackoff,
    /// Held by the task that publishes updates to the channels. Each HTTP listener starts such a task, but
    /// only one needs to run.
    pub(super) publisher_lock: Mutex<()>,
}

impl StreamHub {
    /// Creates a hub for at most `capacity` concurrent streams.
    pub(crate) fn new(capacity: usize, metrics: StreamMetrics) -> StreamHub {
        StreamHub {
            stock_channels: WatchMap::default(),
            reservation_channels: WatchMap::default(),
            queue_channels: WatchMap::default(),
            queue_subscriber_added: Notify::new(),
            slots: StreamSlots::new(capacity, metrics),
            backoff: AdaptiveBackoff::new(),
            publisher_lock: Mutex::default(),
        }
    }

    /// Counts a new stream against this node's limit, until the returned slot is dropped.
    pub(crate) fn acquire_slot(
        &self,
        kind: StreamKind,
        client_permit: ClientPermit,
    ) -> Result<StreamSlot, Problem> {
        let detail = "too many open streams; retry later, or read the resource without a stream";
        let Some(slot) = self.slots.try_acquire(kind, client_permit) else {
            let retry_secs = self.backoff.record_rejection();
            return Err(Problem::from(SubmitError::Overloaded)
                .with_detail(detail)
                .with_retry_after(retry_secs));
        };
        self.backoff.record_served();
        Ok(slot)
    }

    /// Subscribes to a product's stock. `current_stock` supplies the initial value.
    pub(crate) fn subscribe_stock(
        &self,
        product: ProductId,
        current_stock: impl FnOnce() -> StockJson,
    ) -> Result<StockEventSource, Problem> {
        Ok(StockEventSource(
            self.stock_channels.subscribe(product, || EncodedStockEvent::new(current_stock()))?,
        ))
    }
}

impl From<ChannelsClosed> for Problem {
    fn from(ChannelsClosed: ChannelsClosed) -> Problem {
        Problem::new(ErrorCode::Unavailable, "this node is shutting down; reopen the stream on another node")
            .with_retry_after(1)
    }
}
