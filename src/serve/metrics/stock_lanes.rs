//! Metrics for products whose stock is split into lanes, one per shard. They count the transfers of stock
//! between lanes, and the checks of whether every lane is sold out.

use std::sync::atomic::{AtomicU64, Ordering};

use node::Node;

use super::writer::{MetricWriter, WriteResult};

pub(super) fn write(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stats = &node.stock_lanes.stats;
    let outcome_series = |(outcome, count): (&'static str, &AtomicU64)| {
        ([("outcome", outcome)], count.load(Ordering::Relaxed))
    };

    let transfers = [("completed", &stats.completed_transfers), ("failed", &stats.failed_transfers)];
    writer.write_labeled_counter(
        "flashsale_lane_transfers",
        "Transfers of units between lanes",
        transfers.map(outcome_series),
    )?;
    let transferred_units = stats.transferred_units.load(Ordering::Relaxed);
    writer.write_counter(
        "flashsale_lane_transferred_units",
        "Units moved between lanes",
        transferred_units,
    )?;

    let sold_out_checks = [
        ("sold_out", &stats.sold_out_checks),
        ("in_stock", &stats.in_stock_checks),
        ("inconclusive", &stats.inconclusive_checks),
    ];
    let help = "Reads of all lanes for requests that wait for units";
    writer.write_labeled_counter("flashsale_lane_sold_out_checks", help, sold_out_checks.map(outcome_series))
}
