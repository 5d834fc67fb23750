//! Metrics of server-sent event streams.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Type of resource that a stream follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// A product's stock.
    Stock,
    Reservation,
    /// The status of a waiting room for buyers.
    Queue,
}

impl StreamKind {
    /// Returns the SSE event name, which is also the metric label.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            StreamKind::Stock => "stock",
            StreamKind::Reservation => "reservation",
            StreamKind::Queue => "queue",
        }
    }

    fn label(self) -> StreamLabel {
        StreamLabel { stream: self.as_str() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StreamLabel {
    stream: &'static str,
}

/// Stream metrics, labelled by kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamMetrics {
    open_streams: Family<StreamLabel, Gauge>,
    refused_streams: Family<StreamLabel, Counter>,
    sent_events: Family<StreamLabel, Counter>,
}

impl StreamMetrics {
    pub(crate) fn register(registry: &mut Registry) -> StreamMetrics {
        let metrics = StreamMetrics::default();
        for label in [StreamKind::Stock, StreamKind::Reservation, StreamKind::Queue].map(StreamKind::label) {
            metrics.open_streams.get_or_create_owned(&label);
            metrics.refused_streams.get_or_create_owned(&label);
            metrics.sent_events.get_or_create_owned(&label);
        }
        let streams = registry.sub_registry_with_prefix("streams");
        streams.register("open", "Open streams", metrics.open_streams.clone());
        streams.register(
            "refused",
            "Streams refused because the limit of open streams was reached",
            metrics.refused_streams.clone(),
        );
        streams.register("events", "Events sent on streams", metrics.sent_events.clone());
        metrics
    }

    pub(crate) fn open_streams_gauge(&self, kind: StreamKind) -> Gauge {
        self.open_streams.get_or_create_owned(&kind.label())
    }

    pub(crate) fn sent_events_counter(&self, kind: StreamKind) -> Counter {
        self.sent_events.get_or_create_owned(&kind.label())
    }

    /// Counts a stream that was refused because too many streams were open.
    pub(crate) fn record_refused(&self, kind: StreamKind) {
        self.refused_streams.get_or_create(&kind.label()).inc();
    }
}
