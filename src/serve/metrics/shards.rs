//! Writes the shards' metrics: request processing, replication, and their shared write-ahead log.

use std::collections::BTreeSet;

use engine::ShardId;
use engine::view::AlarmCounts;
use node::replica::shard::stats::ShardStats;
use node::{HealingState, HealingStep, Node};
use telemetry::metrics::Histogram;

use super::writer::{MetricWriter, WriteResult};

pub(super) type ShardLabel = [(&'static str, String); 1];
/// A request stage's label and the accessor for its latency histogram.
type RequestStage = (&'static str, fn(&ShardStats) -> &Histogram);

const REQUEST_STAGES: [RequestStage; 6] = [
    ("gateway", |stats| &stats.gateway_us),
    ("forward", |stats| &stats.forward_us),
    ("queue", |stats| &stats.queue_us),
    ("commit", |stats| &stats.commit_us),
    ("apply", |stats| &stats.apply_us),
    ("confirm", |stats| &stats.leadership_check_us),
];

/// Writes the metrics of request processing, such as the latency of each stage, the backlog and batch sizes.
/// Also writes the spread of the nodes' clocks, and the counts of product and payment problems.
pub(super) fn write_request_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stages = REQUEST_STAGES.iter().flat_map(|(stage, histogram)| {
        let labels = |shard: ShardId| [("shard", shard.to_string()), ("stage", (*stage).to_owned())];
        node.replicas.shard_stats().map(move |(shard, stats)| (labels(shard), histogram(stats).snapshot()))
    });
    let help = "Time spent in each stage of request processing";
    writer.write_labeled_histogram("flashsale_stage_duration_seconds", help, stages)?;

    let backlogs = series_by_shard(node, |stats| stats.unproposed_command_count());
    let help = "Attempts waiting to be proposed or for in-flight proposals to finish";
    writer.write_labeled_gauge("flashsale_waiting_attempts", help, backlogs)?;
    let refusals = series_by_shard(node, ShardStats::follower_refusal_count);
    let help = "Attempts that this node refused without forwarding them to the leader";
    writer.write_labeled_counter("flashsale_follower_refusals", help, refusals)?;
    let batch_sizes = series_by_shard(node, |stats| stats.commands_per_batch.snapshot());
    writer.write_labeled_histogram(
        "flashsale_batch_commands",
        "Commands per log entry proposed by this node",
        batch_sizes,
    )?;

    let spreads = series_by_shard(node, |stats| stats.clock_spread().0 as f64 / 1e3);
    let help = "Spread between the nodes' wall clocks, as measured by the shard's leader";
    writer.write_labeled_gauge("flashsale_clock_spread_seconds", help, spreads)?;

    let offsets = series_by_shard(node, |stats| stats.log_time_offset_ms() as f64 / 1e3);
    let help = "Log time minus the time of most wall clocks, as measured by the shard's leader";
    writer.write_labeled_gauge("flashsale_log_time_offset_seconds", help, offsets)?;

    let frozen = node.product_cache.frozen_counts();
    let frozen =
        local_shards(node).map(|(shard, _)| (shard_label(shard), frozen.get(&shard).copied().unwrap_or(0)));
    let help = "Products frozen after an invariant violation";
    writer.write_labeled_gauge("flashsale_frozen_products", help, frozen)?;

    let alarms = local_shards(node).flat_map(|(shard, stats)| {
        let AlarmCounts { unsettled, compensating, capture_failed, refund_returned, extension, disputed: _ } =
            stats.payment_alarm_counts();
        let kinds = [
            ("unsettled", unsettled),
            ("compensating", compensating),
            ("capture_failed", capture_failed),
            ("refund_returned", refund_returned),
            ("refund_unknown", extension.refund_unknown),
        ];
        kinds.map(|(kind, count)| ([("shard", shard.to_string()), ("kind", kind.to_owned())], count))
    });
    let help = "Open payment alarms, by kind";
    writer.write_labeled_gauge("flashsale_payment_alarms", help, alarms)?;

    // Disputes have their own metric, because `flashsale_payment_alarms` triggers an alert that pages an
    // operator. A dispute normally stays open for weeks, and must not keep that alert firing.
    let disputes = series_by_shard(node, |stats| *stats.payment_alarm_counts().disputed);
    writer.write_labeled_gauge("flashsale_disputes_open", "Orders with an open dispute", disputes)
}

/// Returns the shards that have a replica on this node. The node's statistics for other shards are stale.
fn local_shards(node: &Node) -> impl Iterator<Item = (ShardId, &ShardStats)> {
    node.replicas.shard_stats().filter(|(shard, _)| node.replicas.serves_shard(*shard))
}

/// Returns one series per shard of which this node has a replica.
fn series_by_shard<V>(node: &Node, value: fn(&ShardStats) -> V) -> impl Iterator<Item = (ShardLabel, V)> {
    local_shards(node).map(move |(shard, stats)| (shard_label(shard), value(stats)))
}

pub(super) fn shard_label(shard: ShardId) -> ShardLabel {
    [("shard", shard.to_string())]
}

/// Writes leadership, lag, the active state machine version, state hash comparisons and peer connections.
pub(super) fn write_replication_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let is_leader = node
        .replicas
        .raft_group_statuses()
        .map(|(shard, group)| (shard_label(shard), u64::from(group.is_leader)));
    let help = "1 if this node is the shard's leader, confirmed by a quorum";
    writer.write_labeled_gauge("flashsale_raft_is_leader", help, is_leader)?;
    let voter_counts = node
        .replicas
        .shard_stats()
        .map(|(shard, _)| (shard_label(shard), node.replicas.members(shard).target_voters().len() as u64));
    writer.write_labeled_gauge(
        "flashsale_raft_voters",
        "Voting replicas of the shard, on any node",
        voter_counts,
    )?;
    let terms = node.replicas.raft_group_statuses().map(|(shard, group)| (shard_label(shard), group.term));
    writer.write_labeled_gauge(
        "flashsale_raft_term",
        "Current Raft term, which increases with every election",
        terms,
    )?;

    let applied_indexes = series_by_shard(node, |stats| stats.applied_index());
    writer.write_labeled_gauge("flashsale_raft_applied_index", "Last applied log index", applied_indexes)?;
    let lags = node.replicas.apply_lags().map(|(shard, lag)| (shard_label(shard), lag));
    let help = "Entries in this node's log that are not yet applied";
    writer.write_labeled_gauge("flashsale_raft_apply_lag_entries", help, lags)?;
    let lags = node
        .replicas
        .replication_lags()
        .map(|(shard, follower, lag)| ([("shard", shard.to_string()), ("node", follower.to_string())], lag));
    let help = "Log entries that a follower is not yet known to have, reported by the leader";
    writer.write_labeled_gauge("flashsale_raft_replication_lag_entries", help, lags)?;

    let active_state_machine_version =
        series_by_shard(node, |stats| u64::from(stats.active_state_machine_version()));
    writer.write_labeled_gauge(
        "flashsale_rules",
        "Active rules (state machine) version",
        active_state_machine_version,
    )?;
    let paused = series_by_shard(node, |stats| u64::from(stats.is_paused()));
    writer.write_labeled_gauge(
        "flashsale_restore_paused",
        "Whether the shard is paused after a restore",
        paused,
    )?;

    let compared_indexes = series_by_shard(node, |stats| stats.last_compared_log_index());
    let help = "Log index of the last state hash comparison with other replicas";
    writer.write_labeled_gauge("flashsale_raft_compared_index", help, compared_indexes)?;
    let differing_counts = series_by_shard(node, |stats| stats.differing_replica_count());
    let help = "Replicas whose state hash differed in the last comparison";
    writer.write_labeled_gauge("flashsale_raft_differing_replicas", help, differing_counts)?;

    let help = "1 while this node avoids leading, because several of its links have stalled";
    writer.write_gauge("flashsale_links_on_probation", help, u64::from(node.health.has_unsteady_links()))?;
    let connected: BTreeSet<u64> = node.peers.connected_nodes().into_iter().collect();
    let mut peers = node.cluster_view.nodes();
    peers.remove(&node.config.node);
    let peers = peers.iter().map(|peer| ([("node", peer.to_string())], u64::from(connected.contains(peer))));
    writer.write_labeled_gauge("flashsale_peer_connected", "1 if this node is connected to the peer", peers)
}

pub(super) fn write_healing_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let HealingState { obstacles, step_counts, .. } = node.membership.healing_state();
    let steps = HealingStep::ALL
        .map(|step| ([("step", step.name().to_owned())], step_counts.get(&step).copied().unwrap_or(0)));
    let help = "Steps of rejoins, evacuations and readmissions that this node has recorded";
    writer.write_labeled_counter("flashsale_healing_steps", help, steps)?;

    let help = "Nodes that need healing and cannot get it, reported by the leader of shard 0";
    writer.write_gauge("flashsale_healing_blocked_nodes", help, obstacles.len() as u64)?;

    let layout = node.cluster_view.layout().unwrap_or_default();
    let rejoins = node.cluster_view.nodes().into_iter().map(|id| {
        let started_at_ms = layout.healing.rejoins.get(&id).map_or(0, |record| record.started_at_ms);
        ([("node", id.to_string())], started_at_ms / 1_000)
    });
    let help = "Start of the node's latest rejoin, in seconds since the Unix epoch, or 0";
    writer.write_labeled_gauge("flashsale_rejoin_timestamp_seconds", help, rejoins)?;

    let help = "1 while a rejoin, an evacuation or a readmission is in progress";
    writer.write_gauge("flashsale_healing", help, u64::from(node.membership.is_healing()))
}

/// Writes the write-ahead log's counters and the disk's capacity.
pub(super) fn write_storage_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let stats = node.log_stats();
    let help = "Time to write and sync a frame of the log";
    writer.write_histogram("flashsale_log_sync_duration_seconds", help, &stats.sync_latency)?;
    writer.write_counter("flashsale_log_records", "Records written to the log", stats.records_written)?;
    writer.write_counter("flashsale_log_written_bytes", "Bytes written to the log", stats.bytes_written)?;
    let help = "Log entries read back from disk";
    writer.write_counter("flashsale_log_reread_entries", help, stats.entries_reread)?;
    writer.write_gauge("flashsale_log_segments", "Log segments that contain frames", stats.segment_count)?;

    let help = "1 while there is not enough disk space for the next log segment";
    writer.write_gauge(
        "flashsale_log_short_of_room",
        help,
        u64::from(node.health.disk_shortage().is_some()),
    )?;
    let help = "1 while the log, an event journal or a state machine is slow, stuck or failing";
    writer.write_gauge("flashsale_node_degraded", help, u64::from(node.health.disk().problem.is_some()))?;
    let help = "Replicas that dropped a damaged last write and may lack acknowledged entries";
    writer.write_gauge("flashsale_replicas_in_doubt", help, node.replicas.in_doubt_count() as u64)?;
    let help = "Damaged snapshots and log segments that this node has found";
    writer.write_counter("flashsale_damaged_files", help, node.file_repair.found_count())?;

    // If `statvfs` fails, omit the disk metrics instead of failing the scrape.
    let Ok(disk) = rustix::fs::statvfs(&node.config.data_dir) else { return Ok(()) };
    let help = "Bytes available to this node on the data directory's file system";
    writer.write_gauge("flashsale_disk_available_bytes", help, disk.f_bavail * disk.f_frsize)?;
    let help = "Size of the data directory's file system in bytes";
    writer.write_gauge("flashsale_disk_size_bytes", help, disk.f_blocks * disk.f_frsize)
}
