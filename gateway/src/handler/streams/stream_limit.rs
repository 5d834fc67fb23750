//! Limit on the number of open server-sent event streams. Each open stream holds one slot.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::http::limits::ClientPermit;
use crate::http::stream_metrics::{StreamKind, StreamMetrics};

pub(super) struct StreamSlots {
    free_permits: Arc<Semaphore>,
    capacity: usize,
    slot_acquired: Notify,
    metrics: StreamMetrics,
}

impl StreamSlots {
    pub(super) fn new(capacity: usize, metrics: StreamMetrics) -> StreamSlots {
        StreamSlots {
            free_permits: Arc::new(Semaphore::new(capacity)),
            capacity,
            slot_acquired: Notify::new(),
            metrics,
        }
    }

    /// Acquires a slot, or returns `None` if all are in use.
    pub(super) fn try_acquire(
        &self,
        kind: StreamKind,
        per_client_limit_permit: ClientPermit,
    ) -> Option<StreamSlot> {
        let Ok(permit) = Arc::clone(&self.free_permits).try_acquire_owned() else {
            self.metrics.record_refused(kind);
            return None;
        };
        self.slot_acquired.notify_one();
        let open_streams = self.metrics.open_streams_gauge(kind);
        let sent_events = self.metrics.sent_events_counter(kind);
        open_streams.inc();
        Some(StreamSlot {
            open_streams,
            sent_events,
            _permit: permit,
            _per_client_limit_permit: per_client_limit_permit,
        })
    }

    pub(super) async fn wait_until_any_in_use(&self) {
        while self.free_permits.available_permits() == self.capacity {
            self.slot_acquired.notified().await;
        }
    }
}

/// Slot of one open stream, released on drop.
pub(crate) struct StreamSlot {
    open_streams: Gauge,
    sent_events: Counter,
    _permit: OwnedSemaphorePermit,
    _per_client_limit_permit: ClientPermit,
}

impl StreamSlot {
    pub(super) fn record_event(&self) {
        self.sent_events.inc();
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.open_streams.dec();
    }
}
