//! Raft and peer connection metrics.

use std::collections::BTreeSet;

use node::Node;

use super::shards::shard_label;
use super::writer::{MetricWriter, WriteResult};

/// Writes leadership, lag, consistency check and peer metrics.
pub(super) fn write(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let is_leader =
        node.group_statuses().map(|(shard, group)| (shard_label(shard), u64::from(group.is_leader)));
    let help = "1 if this node is the shard's leader, confirmed by a quorum";
    writer.gauges("flashsale_raft_is_leader", help, is_leader)?;
    let terms = node.group_statuses().map(|(shard, group)| (shard_label(shard), group.term));
    writer.gauges("flashsale_raft_term", "Current Raft term, which increases with every election", terms)?;
    let applied = node.shard_stats().map(|(shard, stats)| (shard_label(shard), stats.applied_index()));
    writer.gauges("flashsale_raft_applied_index", "Last applied log index", applied)?;
    let lags = node.apply_lags().map(|(shard, lag)| (shard_label(shard), lag));
    let help = "Entries in this node's log that are not yet applied";
    writer.gauges("flashsale_raft_apply_lag_entries", help, lags)?;
    let lags = node
        .replication_lags()
        .map(|(shard, other, lag)| ([("shard", shard.to_string()), ("node", other.to_string())], lag));
    let help = "Log entries that a follower is not yet known to have, reported by the leader";
    writer.gauges("flashsale_raft_replication_lag_entries", help, lags)?;
    let rules = node.shard_stats().map(|(shard, stats)| (shard_label(shard), u64::from(stats.rules())));
    writer.gauges("flashsale_rules", "Active rules (state machine) version", rules)?;
    let compared = node.shard_stats().map(|(shard, stats)| (shard_label(shard), stats.compared_index()));
    let help = "Log index of the last state hash comparison with other replicas";
    writer.gauges("flashsale_raft_compared_index", help, compared)?;
    let differing = node.shard_stats().map(|(shard, stats)| (shard_label(shard), stats.differing_replicas()));
    let help = "Replicas whose state hash differed in the last comparison";
    writer.gauges("flashsale_raft_differing_replicas", help, differing)?;
    let connected: BTreeSet<u64> = node.peers().connected().into_iter().collect();
    let peers = peers(node);
    let peers = peers.iter().map(|peer| ([("node", peer.to_string())], u64::from(connected.contains(peer))));
    writer.gauges("flashsale_peer_connected", "1 if this node is connected to the peer", peers)
}

/// Returns the other members of all shards.
fn peers(node: &Node) -> BTreeSet<u64> {
    let own_id = node.config().node;
    let members = node.shard_stats().flat_map(|(shard, _)| node.members(shard).nodes().collect::<Vec<_>>());
    members.filter(|&member| member != own_id).collect()
}
