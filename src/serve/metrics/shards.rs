//! Per-shard request processing metrics.

use engine::ShardId;
use engine::view::Alarms;
use node::Node;
use node::shard::stats::ShardStats;
use telemetry::metrics::Histogram;

use super::writer::{MetricWriter, WriteResult};

/// A request stage's label and the accessor for its latency histogram.
type Stage = (&'static str, fn(&ShardStats) -> &Histogram);

const STAGES: [Stage; 6] = [
    ("gateway", |stats| &stats.gateway_us),
    ("forward", |stats| &stats.forward_us),
    ("queue", |stats| &stats.queue_us),
    ("commit", |stats| &stats.commit_us),
    ("apply", |stats| &stats.apply_us),
    ("confirm", |stats| &stats.confirm_us),
];

/// Writes stage latencies, backlog, batch sizes, clock spread, frozen products and payment alarms.
pub(super) fn write(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stages = STAGES.iter().flat_map(|(stage, histogram)| {
        let labels = |shard: ShardId| [("shard", shard.to_string()), ("stage", (*stage).to_owned())];
        node.shard_stats().map(move |(shard, stats)| (labels(shard), histogram(stats).snapshot()))
    });
    let help = "Time spent in each stage of request processing";
    writer.histograms("flashsale_stage_duration_seconds", help, stages)?;
    let waiting = node.shard_stats().map(|(shard, stats)| (shard_label(shard), stats.backlog()));
    let help = "Attempts waiting to be proposed or for in-flight proposals to finish";
    writer.gauges("flashsale_waiting_attempts", help, waiting)?;
    let batches =
        node.shard_stats().map(|(shard, stats)| (shard_label(shard), stats.batch_commands.snapshot()));
    writer.histograms("flashsale_batch_commands", "Commands per log entry proposed by this node", batches)?;
    let spread = |stats: &ShardStats| seconds(stats.clock_spread().0);
    let spreads = node.shard_stats().map(|(shard, stats)| (shard_label(shard), spread(stats)));
    let help = "Spread between the nodes' wall clocks, as measured by the shard's leader";
    writer.gauges("flashsale_clock_spread_seconds", help, spreads)?;
    let frozen = node.product_cache().frozen_counts();
    let frozen =
        node.shard_stats().map(|(shard, _)| (shard_label(shard), frozen.get(&shard).copied().unwrap_or(0)));
    let help = "Products frozen after an invariant violation";
    writer.gauges("flashsale_frozen_products", help, frozen)?;
    let alarms = node.shard_stats().flat_map(|(shard, stats)| {
        let Alarms { unsettled, compensating, capture_failed, refund_returned } = stats.alarms();
        let kinds = [
            ("unsettled", unsettled),
            ("compensating", compensating),
            ("capture_failed", capture_failed),
            ("refund_returned", refund_returned),
        ];
        kinds.map(|(kind, count)| ([("shard", shard.to_string()), ("kind", kind.to_owned())], count))
    });
    let help = "Open payment alarms, by kind";
    writer.gauges("flashsale_payment_alarms", help, alarms)
}

pub(super) fn shard_label(shard: ShardId) -> [(&'static str, String); 1] {
    [("shard", shard.to_string())]
}

#[expect(clippy::cast_precision_loss, reason = "f64 is precise enough for a metric")]
fn seconds(millis: u64) -> f64 {
    millis as f64 / 1e3
}
