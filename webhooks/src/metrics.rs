//! Webhook delivery metrics.

use engine::ShardId;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Tried {
    webhook: String,
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Whose {
    webhook: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Round {
    webhook: String,
    shard: u16,
}

/// Delivery metrics, labeled by the webhook's configured name.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    deliveries: Family<Tried, Counter>,
    missed: Family<Whose, Counter>,
    failed: Family<Round, Gauge>,
}

impl Metrics {
    /// Creates the metrics and adds them to `registry`.
    pub fn register(registry: &mut Registry) -> Metrics {
        let metrics = Metrics::default();
        registry.register(
            "flashsale_event_deliveries",
            "Webhook delivery attempts",
            metrics.deliveries.clone(),
        );
        registry.register(
            "flashsale_events_missed",
            "Events dropped because a webhook fell too far behind",
            metrics.missed.clone(),
        );
        registry.register(
            "flashsale_event_delivery_failures",
            "Consecutive failed attempts of the pending webhook delivery; 0 if none is waiting for a retry",
            metrics.failed.clone(),
        );
        metrics
    }

    /// Initializes a webhook's series to zero, because rate queries miss the first increment of a new series.
    pub(crate) fn begin(&self, webhook: &str, shards: u16) {
        for outcome in ["taken", "refused", "unreachable"] {
            self.counter(webhook, outcome);
        }
        self.missed(webhook, 0);
        (0..shards).for_each(|shard| self.failed(webhook, ShardId(shard), 0));
    }

    pub(crate) fn tried(&self, webhook: &str, outcome: &'static str) {
        self.counter(webhook, outcome).inc();
    }

    pub(crate) fn missed(&self, webhook: &str, events: u64) {
        self.missed.get_or_create_owned(&Whose { webhook: webhook.to_owned() }).inc_by(events);
    }

    /// Sets the number of consecutive failures of the pending delivery.
    pub(crate) fn failed(&self, webhook: &str, shard: ShardId, tries: u32) {
        let round = Round { webhook: webhook.to_owned(), shard: shard.0 };
        self.failed.get_or_create_owned(&round).set(tries.into());
    }

    fn counter(&self, webhook: &str, outcome: &'static str) -> Counter {
        self.deliveries.get_or_create_owned(&Tried { webhook: webhook.to_owned(), outcome })
    }
}
