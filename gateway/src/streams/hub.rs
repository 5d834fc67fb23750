//! Stream slots, channels and the task that publishes changes.

use std::time::Duration;

use engine::{ProductId, ReservationId, Stock};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::channels::{Channels, Closed, Watching};
use super::metrics::{Kind, StreamMetrics};
use super::seat::{Seat, Seats};
use super::stock::{StockShown, StockSource};
use crate::context::Context;
use crate::limits::{Backoff, Guest};
use crate::port::{Changed, Sale, Unsettled};
use crate::ports::Ports;
use crate::problem::{Code, Problem};

/// Minimum time between publishes, which limits a stream to ten updates per second.
const ROUND_EVERY: Duration = Duration::from_millis(100);

/// Shared state of all streams of a gateway.
pub(crate) struct Streams {
    stocks: Channels<ProductId, StockShown>,
    reservations: Channels<ReservationId, ()>,
    seats: Seats,
    backoff: Backoff,
    /// Held by the active publisher. Each listener starts one, but only one needs to run.
    round: Mutex<()>,
}

impl Streams {
    /// Creates a hub for at most `capacity` concurrent streams.
    pub(crate) fn new(count: usize, metrics: StreamMetrics) -> Streams {
        Streams {
            stocks: Channels::default(),
            reservations: Channels::default(),
            seats: Seats::new(count, metrics),
            backoff: Backoff::new(),
            round: Mutex::default(),
        }
    }

    /// Acquires a stream slot for a client that already holds a per-client permit.
    pub(crate) fn seat(&self, kind: Kind, guest: Guest) -> Result<Seat, Problem> {
        let full = "too many open streams; retry later, or read the resource without a stream";
        let Some(seat) = self.seats.take(kind, guest) else {
            let secs = self.backoff.turn_away();
            return Err(Problem::from(Unsettled::Overloaded).detail(full).retry_after(secs));
        };
        self.backoff.serve();
        Ok(seat)
    }

    /// Subscribes to a product's stock. `current` supplies the initial value.
    pub(crate) fn stock(
        &self,
        product: ProductId,
        now: impl FnOnce() -> Stock,
    ) -> Result<StockSource, Problem> {
        Ok(StockSource(self.stocks.watch(product, || StockShown::of(now()))?))
    }

    /// Subscribes to change notifications for a reservation.
    pub(super) fn reservation(&self, id: ReservationId) -> Result<Watching<ReservationId, ()>, Problem> {
        Ok(self.reservations.watch(id, || ())?)
    }
}

impl From<Closed> for Problem {
    fn from(Closed: Closed) -> Problem {
        Problem::new(Code::Unavailable, "this node is shutting down; reopen the stream on another node")
            .retry_after(1)
    }
}

/// Stream operations that the server drives.
pub(crate) trait Showing: Send + Sync {
    /// Returns a future that publishes changes until it is dropped.
    fn rounds(&self) -> BoxFuture<'static, ()>;

    /// Closes all streams permanently.
    fn end(&self);
}

impl<P: Ports> Showing for Context<P> {
    fn rounds(&self) -> BoxFuture<'static, ()> {
        let context = self.clone();
        async move {
            let _alone = context.streams.round.lock().await;
            loop {
                context.streams.seats.taken().await;
                let changed = context.ports.sale().changed().await;
                let next = Instant::now() + ROUND_EVERY;
                show(&context, &changed);
                tokio::time::sleep_until(next).await;
            }
        }
        .boxed()
    }

    fn end(&self) {
        self.streams.stocks.close();
        self.streams.reservations.close();
    }
}

fn show<P: Ports>(context: &Context<P>, changed: &Changed) {
    let Streams { stocks, reservations, .. } = &context.streams;
    let products = match changed {
        Changed::Anything => {
            reservations.show(|_, ()| Some(()));
            true
        }
        Changed::These { products, reservations: changed } => {
            reservations.show_on(changed, || ());
            *products
        }
    };
    if products {
        let sale = context.ports.sale();
        stocks.show(|id, shown| shown.newer(sale.product(id)?.stock));
    }
}
