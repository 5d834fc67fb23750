//! Metrics of event delivery to webhooks and to sinks.

use std::sync::{Arc, Weak};

use node::Node;
use node::jobs::delivery::{ConsumerKind, DeliveryStats, ShardDeliveryStats};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;

use super::writer::{MetricWriter, WriteResult};

type Labels = Vec<(&'static str, String)>;

pub(crate) fn register(registry: &mut Registry, node: &Arc<Node>) {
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
    let mut consumer_stats = node.delivery.delivery_stats();
    if consumer_stats.is_empty() {
        return Ok(());
    }
    let labels = |stats: &DeliveryStats| {
        vec![("sink", stats.consumer.name.clone()), ("type", stats.consumer.kind.as_str().to_owned())]
    };

    let help = "Delivery attempts to a webhook or sink";
    writer.write_labeled_counter(
        "flashsale_sink_deliveries",
        help,
        series_by_outcome(&consumer_stats, labels),
    )?;
    let help = "Consecutive failed attempts of the pending delivery; 0 if none is waiting for a retry";
    writer.write_labeled_gauge(
        "flashsale_sink_failures",
        help,
        series_by_shard(&consumer_stats, labels, consecutive_failures),
    )?;

    let help = "Events that are not delivered yet, reported by the shard's leader";
    writer.write_labeled_gauge(
        "flashsale_sink_lag_events",
        help,
        series_by_shard(&consumer_stats, labels, |shard| shard.lag_events),
    )?;
    let lags = series_by_shard(&consumer_stats, labels, |shard| shard.lag_duration.as_secs_f64());
    let help = "Age of the oldest event that is not delivered yet, reported by the shard's leader";
    writer.write_labeled_gauge("flashsale_sink_lag_seconds", help, lags)?;

    let missed_event_series = consumer_stats.iter().map(|stats| (labels(stats), stats.missed_events));
    let help = "Events dropped before they were delivered to a webhook or sink";
    writer.write_labeled_counter("flashsale_sink_missed_events", help, missed_event_series)?;

    consumer_stats.retain(|stats| stats.consumer.kind == ConsumerKind::Webhook);
    write_legacy_webhook_metrics(writer, &consumer_stats)
}

/// Writes the legacy metrics that cover only webhooks. They duplicate `flashsale_sink_*` metrics, and are
/// kept because an earlier release exported them.
fn write_legacy_webhook_metrics(
    writer: &mut MetricWriter<'_, '_>,
    webhook_stats: &[DeliveryStats],
) -> WriteResult {
    if webhook_stats.is_empty() {
        return Ok(());
    }
    let labels = |stats: &DeliveryStats| vec![("webhook", stats.consumer.name.clone())];

    writer.write_labeled_counter(
        "flashsale_event_deliveries",
        "Webhook delivery attempts",
        series_by_outcome(webhook_stats, labels),
    )?;

    let missed_event_series = webhook_stats.iter().map(|stats| (labels(stats), stats.missed_events));
    let help = "Events dropped because a webhook fell too far behind";
    writer.write_labeled_counter("flashsale_events_missed", help, missed_event_series)?;

    let help =
        "Consecutive failed attempts of the pending webhook delivery; 0 if none is waiting for a retry";
    writer.write_labeled_gauge(
        "flashsale_event_delivery_failures",
        help,
        series_by_shard(webhook_stats, labels, consecutive_failures),
    )
}

fn consecutive_failures(shard: &ShardDeliveryStats) -> u64 {
    shard.consecutive_failures.into()
}

fn series_by_outcome(
    consumer_stats: &[DeliveryStats],
    labels: fn(&DeliveryStats) -> Labels,
) -> impl Iterator<Item = (Labels, u64)> {
    consumer_stats.iter().flat_map(move |stats| {
        [
            ("taken", stats.successful_attempts),
            ("refused", stats.refused_attempts),
            ("unreachable", stats.unreachable_attempts),
        ]
        .map(|(outcome, count)| ([labels(stats), vec![("outcome", outcome.to_owned())]].concat(), count))
    })
}

fn series_by_shard<V>(
    consumer_stats: &[DeliveryStats],
    labels: fn(&DeliveryStats) -> Labels,
    value: fn(&ShardDeliveryStats) -> V,
) -> impl Iterator<Item = (Labels, V)> {
    consumer_stats.iter().flat_map(move |stats| {
        stats.shards.iter().enumerate().map(move |(shard_number, shard)| {
            ([labels(stats), vec![("shard", shard_number.to_string())]].concat(), value(shard))
        })
    })
}
