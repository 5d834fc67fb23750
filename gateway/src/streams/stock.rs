//! Stream source for a product's stock. Each event is encoded once for all subscribers.

use bytes::Bytes;
use engine::{ProductId, Stock};

use super::channels::Watching;
use super::event::event;
use super::metrics::Kind;
use super::viewer::Source;
use crate::view::StockJson;

/// An encoded stock event and its version.
#[derive(Clone)]
pub(crate) struct StockShown {
    version: u64,
    pub(super) event: Bytes,
}

impl StockShown {
    pub(super) fn of(stock: Stock) -> StockShown {
        StockShown { version: stock.version, event: event(Kind::Stock.as_str(), &StockJson::from(stock)) }
    }

    /// Encodes `stock` if it is newer than this event.
    pub(super) fn newer(&self, stock: Stock) -> Option<StockShown> {
        (stock.version > self.version).then(|| StockShown::of(stock))
    }
}

/// Source of stock updates for one product.
pub(crate) struct StockSource(pub(super) Watching<ProductId, StockShown>);

impl StockSource {
    /// Returns the latest stock event.
    pub(crate) fn newest(&mut self) -> Bytes {
        self.0.newest().event
    }
}

impl Source for StockSource {
    async fn next(&mut self) -> Option<Bytes> {
        self.0.changed().await.ok()?;
        Some(self.newest())
    }
}
