//! Source of server-sent events for a product's stock. Each event is encoded once for all subscribers.

use bytes::Bytes;
use engine::{ProductId, Stock};

use super::channels::Subscription;
use super::metrics::StreamKind;
use super::subscriber::{StreamSource, event};
use crate::view::StockJson;

/// An encoded stock event and its version.
#[derive(Clone)]
pub(crate) struct EncodedStock {
    version: u64,
    pub(super) event: Bytes,
}

impl EncodedStock {
    pub(super) fn new(stock: Stock) -> EncodedStock {
        EncodedStock {
            version: stock.version,
            event: event(StreamKind::Stock.as_str(), &StockJson::from(stock)),
        }
    }

    /// Encodes `stock` if it is newer than this event.
    pub(super) fn encode_if_newer(&self, stock: Stock) -> Option<EncodedStock> {
        (stock.version > self.version).then(|| EncodedStock::new(stock))
    }
}

pub(crate) struct StockSource(pub(super) Subscription<ProductId, EncodedStock>);

impl StockSource {
    pub(crate) fn latest(&mut self) -> Bytes {
        self.0.latest().event
    }
}

impl StreamSource for StockSource {
    async fn next(&mut self) -> Option<Bytes> {
        self.0.changed().await.ok()?;
        Some(self.latest())
    }
}
