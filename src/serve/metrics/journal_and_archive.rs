//! Metrics of two stores on this node's disk: the event journal, which holds each shard's events, and the
//! archive of orders.

use engine::ShardId;
use node::Node;

use super::shards::{ShardLabel, shard_label};
use super::writer::{MetricWriter, WriteResult};

pub(super) fn write_journal_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stats_by_shard: Vec<_> = node.replicas.journal_stats().collect();
    let help = "Size of the event journal in bytes";
    writer.write_labeled_gauge(
        "flashsale_journal_bytes",
        help,
        series_by_shard(&stats_by_shard, |stats| stats.bytes),
    )?;
    let unacknowledged_bytes = series_by_shard(&stats_by_shard, |stats| stats.unacknowledged_bytes);
    let help = "Bytes of the event journal that a webhook or sink has not acknowledged";
    writer.write_labeled_gauge("flashsale_journal_unacknowledged_bytes", help, unacknowledged_bytes)?;
    let help = "Size of the journals of all shards above which the oldest events are dropped";
    writer.write_gauge("flashsale_journal_limit_bytes", help, node.config.journal_retention.max_bytes)?;

    let help = "Events that this node lacks and has not fetched from a peer yet";
    writer.write_labeled_gauge(
        "flashsale_journal_missing_events",
        help,
        series_by_shard(&stats_by_shard, |stats| stats.missing_events),
    )?;
    let damaged_segments = series_by_shard(&stats_by_shard, |stats| stats.damaged_segments);
    writer.write_labeled_counter(
        "flashsale_journal_damaged_segments",
        "Damaged journal segments found",
        damaged_segments,
    )?;
    let is_failing = series_by_shard(&stats_by_shard, |stats| stats.is_write_failing.into());
    writer.write_labeled_gauge(
        "flashsale_journal_write_failing",
        "1 if the latest write to the journal failed",
        is_failing,
    )
}

pub(super) fn write_archive_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stats_by_shard: Vec<_> = node.archive.archive_stats().collect();
    writer.write_labeled_gauge(
        "flashsale_archive_orders",
        "Orders in the archive",
        series_by_shard(&stats_by_shard, |stats| stats.order_count),
    )?;
    let help = "Size of the archive files in bytes";
    writer.write_labeled_gauge(
        "flashsale_archive_bytes",
        help,
        series_by_shard(&stats_by_shard, |stats| stats.bytes),
    )?;

    let help = "Archive files that this node lacks or found damaged";
    writer.write_labeled_gauge(
        "flashsale_archive_missing_files",
        help,
        series_by_shard(&stats_by_shard, |stats| stats.missing_file_count),
    )?;
    let help = "1 if the latest attempt to write or index an archive file failed";
    writer.write_labeled_gauge(
        "flashsale_archive_failing",
        help,
        series_by_shard(&stats_by_shard, |stats| stats.is_failing.into()),
    )
}

fn series_by_shard<S>(
    stats_by_shard: &[(ShardId, S)],
    value: fn(&S) -> u64,
) -> impl Iterator<Item = (ShardLabel, u64)> {
    stats_by_shard.iter().map(move |(shard, stats)| (shard_label(*shard), value(stats)))
}
