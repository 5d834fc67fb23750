//! Metrics of event delivery to webhooks and to sinks (PostgreSQL or Kafka).

use std::sync::{Arc, Weak};

use node::Node;
use node::delivery::{ConsumerKind, DeliveryStats, ShardDeliveryStats};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;

use super::writer::{MetricWriter, WriteResult};

type Labels = Vec<(&'static str, String)>;

pub(in crate::serve) fn register(registry: &mut Registry, node: &Arc<Node>) {
    registry.register_collector(Box::new(DeliveryMetrics(Arc::downgrade(node))));
}

/// A collector that reports nothing once the node is dropped.
#[derive(Debug)]
struct DeliveryMetrics(Weak<Node>);

impl Collector for DeliveryMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> WriteResult {
        self.0.upgrade().map_or(Ok(()), |node| write_delivery_metrics(&mut MetricWriter(&mut encoder), &node))
    }
}

fn write_delivery_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let mut consumers = node.delivery_stats();
    if consumers.is_empty() {
        return Ok(());
    }
    let labels = |stats: &DeliveryStats| {
        vec![("sink", stats.consumer.name.clone()), ("type", stats.consumer.kind.as_str().to_owned())]
    };
    let help = "Delivery attempts to a webhook or sink";
    writer.write_labeled_counter("flashsale_sink_deliveries", help, series_by_outcome(&consumers, labels))?;
    let help = "Consecutive failed attempts of the pending delivery; 0 if none is waiting for a retry";
    writer.write_labeled_gauge(
        "flashsale_sink_failures",
        help,
        series_by_shard(&consumers, labels, consecutive_failures),
    )?;
    let help = "Events that are not delivered yet, reported by the shard's leader";
    writer.write_labeled_gauge(
        "flashsale_sink_lag_events",
        help,
        series_by_shard(&consumers, labels, |shard| shard.lag_events),
    )?;
    let lags = series_by_shard(&consumers, labels, |shard| shard.lag.as_secs_f64());
    let help = "Age of the oldest event that is not delivered yet, reported by the shard's leader";
    writer.write_labeled_gauge("flashsale_sink_lag_seconds", help, lags)?;
    let missed = consumers.iter().map(|stats| (labels(stats), stats.missed_events));
    let help = "Events dropped before they were delivered to a webhook or sink";
    writer.write_labeled_counter("flashsale_sink_missed_events", help, missed)?;
    consumers.retain(|stats| stats.consumer.kind == ConsumerKind::Webhook);
    write_legacy_webhook_metrics(writer, &consumers)
}

/// Writes the legacy metrics that cover only webhooks. They duplicate `flashsale_sink_*` metrics, and are
/// kept because an earlier release exported them.
fn write_legacy_webhook_metrics(
    writer: &mut MetricWriter<'_, '_>,
    webhooks: &[DeliveryStats],
) -> WriteResult {
    if webhooks.is_empty() {
        return Ok(());
    }
    let labels = |stats: &DeliveryStats| vec![("webhook", stats.consumer.name.clone())];
    writer.write_labeled_counter(
        "flashsale_event_deliveries",
        "Webhook delivery attempts",
        series_by_outcome(webhooks, labels),
    )?;
    let missed = webhooks.iter().map(|stats| (labels(stats), stats.missed_events));
    let help = "Events dropped because a webhook fell too far behind";
    writer.write_labeled_counter("flashsale_events_missed", help, missed)?;
    let help =
        "Consecutive failed attempts of the pending webhook delivery; 0 if none is waiting for a retry";
    writer.write_labeled_gauge(
        "flashsale_event_delivery_failures",
        help,
        series_by_shard(webhooks, labels, consecutive_failures),
    )
}

fn consecutive_failures(shard: &ShardDeliveryStats) -> u64 {
    shard.failures.into()
}

fn series_by_outcome(
    consumers: &[DeliveryStats],
    labels: fn(&DeliveryStats) -> Labels,
) -> impl Iterator<Item = (Labels, u64)> {
    consumers.iter().flat_map(move |stats| {
        [("taken", stats.delivered), ("refused", stats.refused), ("unreachable", stats.unreachable)]
            .map(|(outcome, count)| ([labels(stats), vec![("outcome", outcome.to_owned())]].concat(), count))
    })
}

fn series_by_shard<V>(
    consumers: &[DeliveryStats],
    labels: fn(&DeliveryStats) -> Labels,
    value: fn(&ShardDeliveryStats) -> V,
) -> impl Iterator<Item = (Labels, V)> {
    consumers.iter().flat_map(move |stats| {
        stats.shards.iter().enumerate().map(move |(number, shard)| {
            ([labels(stats), vec![("shard", number.to_string())]].concat(), value(shard))
        })
    })
}
