//! Limit on the number of open streams.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::metrics::{Kind, StreamMetrics};
use crate::limits::Guest;

/// Pool of stream slots.
pub(super) struct Seats {
    free: Arc<Semaphore>,
    count: usize,
    arrivals: Notify,
    metrics: StreamMetrics,
}

impl Seats {
    pub(super) fn new(count: usize, metrics: StreamMetrics) -> Seats {
        Seats { free: Arc::new(Semaphore::new(count)), count, arrivals: Notify::new(), metrics }
    }

    /// Acquires a slot, or returns `None` if all are in use.
    pub(super) fn take(&self, kind: Kind, guest: Guest) -> Option<Seat> {
        let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() else {
            self.metrics.refused(kind);
            return None;
        };
        self.arrivals.notify_one();
        let (open, events) = (self.metrics.open(kind), self.metrics.events(kind));
        open.inc();
        Some(Seat { open, events, _permit: permit, _guest: guest })
    }

    /// Waits until at least one slot is in use.
    pub(super) async fn taken(&self) {
        while self.free.available_permits() == self.count {
            self.arrivals.notified().await;
        }
    }
}

/// Slot of one open stream, released on drop.
pub(crate) struct Seat {
    open: Gauge,
    events: Counter,
    _permit: OwnedSemaphorePermit,
    _guest: Guest,
}

impl Seat {
    pub(super) fn sent(&self) {
        self.events.inc();
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.open.dec();
    }
}
