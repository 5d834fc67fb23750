//! Source of server-sent events for a product's stock. Each event is encoded once for all subscribers.

use api_model::StockJson;
use bytes::Bytes;
use engine::ProductId;

use super::channels::Subscription;
use super::subscriber::{SseSource, encode_event};
use crate::http::stream_metrics::StreamKind;

/// An encoded stock event and its version.
#[derive(Clone)]
pub(crate) struct EncodedStockEvent {
    stock_version: u64,
    pub(super) event: Bytes,
}

impl EncodedStockEvent {
    pub(super) fn new(stock: StockJson) -> EncodedStockEvent {
        EncodedStockEvent {
            stock_version: stock.version,
            event: encode_event(StreamKind::Stock.as_str(), &stock),
        }
    }

    /// Encodes `stock` if it is newer than this event.
    pub(super) fn encode_if_newer(&self, stock: StockJson) -> Option<EncodedStockEvent> {
        (stock.version > self.stock_version).then(|| EncodedStockEvent::new(stock))
    }
}

pub(crate) struct StockEventSource(pub(super) Subscription<ProductId, EncodedStockEvent>);

impl StockEventSource {
    pub(crate) fn latest_event(&mut self) -> Bytes {
        self.0.latest().event
    }
}

impl SseSource for StockEventSource {
    async fn next(&mut self) -> Option<Bytes> {
        self.0.changed().await.ok()?;
        Some(self.latest_event())
    }
}
