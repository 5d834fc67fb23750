//! Stream slots, channels and the task that publishes changes.

use std::time::Duration;

use engine::{ProductId, ReservationId, Stock};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::channels::{Closed, Subscription, WatchMap};
use super::metrics::{StreamKind, StreamMetrics};
use super::slot::{StreamSlot, StreamSlots};
use super::stock::{EncodedStock, StockSource};
use crate::backend::Ports;
use crate::context::Context;
use crate::limits::{AdaptiveBackoff, ClientPermit};
use crate::port::{Sale, StateChanges, SubmitError};
use crate::problem::{Code, Problem};

/// Minimum time between publishes, which limits a stream to ten updates per second.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(100);

/// Shared state of all streams of a gateway.
pub(crate) struct StreamHub {
    stocks: WatchMap<ProductId, EncodedStock>,
    reservations: WatchMap<ReservationId, ()>,
    slots: StreamSlots,
    backoff: AdaptiveBackoff,
    /// Held by the active publisher. Each listener starts one, but only one needs to run.
    publisher_lock: Mutex<()>,
}

impl StreamHub {
    /// Creates a hub for at most `capacity` concurrent streams.
    pub(crate) fn new(capacity: usize, metrics: StreamMetrics) -> StreamHub {
        StreamHub {
            stocks: WatchMap::default(),
            reservations: WatchMap::default(),
            slots: StreamSlots::new(capacity, metrics),
            backoff: AdaptiveBackoff::new(),
            publisher_lock: Mutex::default(),
        }
    }

    /// Acquires a stream slot for a client that already holds a per-client permit.
    pub(crate) fn acquire_slot(&self, kind: StreamKind, permit: ClientPermit) -> Result<StreamSlot, Problem> {
        let detail = "too many open streams; retry later, or read the resource without a stream";
        let Some(slot) = self.slots.try_acquire(kind, permit) else {
            let secs = self.backoff.reject();
            return Err(Problem::from(SubmitError::Overloaded).detail(detail).retry_after(secs));
        };
        self.backoff.record_served();
        Ok(slot)
    }

    /// Subscribes to a product's stock. `current` supplies the initial value.
    pub(crate) fn subscribe_stock(
        &self,
        product: ProductId,
        current: impl FnOnce() -> Stock,
    ) -> Result<StockSource, Problem> {
        Ok(StockSource(self.stocks.subscribe(product, || EncodedStock::new(current()))?))
    }

    /// Subscribes to change notifications for a reservation.
    pub(super) fn subscribe_reservation(
        &self,
        id: ReservationId,
    ) -> Result<Subscription<ReservationId, ()>, Problem> {
        Ok(self.reservations.subscribe(id, || ())?)
    }
}

impl From<Closed> for Problem {
    fn from(Closed: Closed) -> Problem {
        Problem::new(Code::Unavailable, "this node is shutting down; reopen the stream on another node")
            .retry_after(1)
    }
}

/// Stream operations that the server drives.
pub(crate) trait StreamPublisher: Send + Sync {
    /// Returns a future that publishes changes until it is dropped.
    fn run(&self) -> BoxFuture<'static, ()>;

    /// Closes all streams permanently.
    fn close(&self);
}

impl<P: Ports> StreamPublisher for Context<P> {
    fn run(&self) -> BoxFuture<'static, ()> {
        let context = self.clone();
        async move {
            let _guard = context.streams.publisher_lock.lock().await;
            loop {
                context.streams.slots.wait_until_in_use().await;
                let changed = context.ports.sale().next_changes().await;
                let next = Instant::now() + PUBLISH_INTERVAL;
                publish(&context, &changed);
                tokio::time::sleep_until(next).await;
            }
        }
        .boxed()
    }

    fn close(&self) {
        self.streams.stocks.close();
        self.streams.reservations.close();
    }
}

fn publish<P: Ports>(context: &Context<P>, changed: &StateChanges) {
    let StreamHub { stocks, reservations, .. } = &context.streams;
    let products = match changed {
        StateChanges::Unknown => {
            reservations.publish(|_, ()| Some(()));
            true
        }
        StateChanges::Known { products, reservations: changed } => {
            reservations.publish_to(changed, || ());
            *products
        }
    };
    if products {
        let sale = context.ports.sale();
        stocks.publish(|id, previous| previous.encode_if_newer(sale.product(id)?.stock));
    }
}
