//! Tells the operator how a cluster change lowers fault tolerance. This module does no I/O.

use std::collections::BTreeSet;

use raft::types::NodeId;

use crate::cluster::membership::layout::{ClusterLayout, PlannedMove};

pub(super) const LOST_QUORUM_RUNBOOK: &str = "docs/operate/recovery.md#lost-quorum";
/// Number of ids that a warning lists. A cluster can have thousands of shards.
const LISTED_IDS_MAX: usize = 12;

/// Returns the warnings for the change in progress in `layout`. `down` has the nodes that do not respond.
pub(super) fn warnings(layout: &ClusterLayout, down: &BTreeSet<NodeId>) -> Vec<String> {
    let Some(change) = &layout.active_change else { return Vec::new() };
    let down = &(down - &layout.rejoining_nodes());
    let shards_where = |is_affected: &dyn Fn(&BTreeSet<NodeId>, &BTreeSet<NodeId>) -> bool| {
        let shards =
            (0..).zip(&change.moves).filter_map(|(shard, PlannedMove { original_voters, target_voters })| {
                is_affected(original_voters, target_voters).then_some(shard)
            });
        Some(shards.collect::<BTreeSet<u64>>())
            .filter(|ids| !ids.is_empty())
            .map(|ids| name_ids("shard", &ids))
    };

    let mut warnings = Vec::new();
    let count = layout.replica_count;
    if count == 1 {
        warnings.push(
            "each shard will have one replica, so the loss of a node loses its shards; with three or more storage \
             nodes, use `--replicas 3` in `add-node` or `rebalance`"
                .to_owned(),
        );
    } else if let Some(shards) = shards_where(&|from, to| to.len() < from.len()) {
        warnings.push(format!(
            "{shards} will drop to {count} replicas, of which only {} may fail; `--replicas` in `add-node` or \
             `rebalance` raises the number",
            count / 2
        ));
    }

    let new_nodes = &change.joining_nodes - &change.leaving_nodes;
    let needs_new_nodes = |voters: &BTreeSet<NodeId>| {
        !voters.is_disjoint(&new_nodes) && (&(voters - &new_nodes) - down).len() * 2 <= voters.len()
    };
    if let Some(shards) = shards_where(&|_, to| needs_new_nodes(to)) {
        warnings.push(format!(
            "the quorum of {shards} will depend on {}: once a shard has moved, it stops without the new nodes, \
             and if they are lost, the way out is {LOST_QUORUM_RUNBOOK}",
            name_ids("new node", &new_nodes)
        ));
    }

    if let Some(shards) = shards_where(&|_, to| !to.is_disjoint(down)) {
        let down_voters = change.moves.iter().flat_map(|planned| &planned.target_voters & down).collect();
        warnings.push(format!(
            "{shards} will tolerate fewer failures because of {}: start each such node, or give its place to a \
             spare with `flashsale cluster replace`",
            name_ids("unreachable node", &down_voters)
        ));
    }

    if let Some(shards) =
        shards_where(&|from, to| count > 1 && layout.has_zone_majority(to) && !layout.has_zone_majority(from))
    {
        warnings.push(format!(
            "{shards} will no longer survive the loss of a zone; add a storage node in another zone"
        ));
    }
    warnings
}

/// Returns text such as "shard 1" or "shards 1, 2".
pub(super) fn name_ids(noun: &str, ids: &BTreeSet<u64>) -> String {
    let listed = Vec::from_iter(ids.iter().take(LISTED_IDS_MAX).map(u64::to_string)).join(", ");
    match ids.len() {
        1 => format!("{noun} {listed}"),
        count if count > LISTED_IDS_MAX => format!("{noun}s {listed} and {} more", count - LISTED_IDS_MAX),
        _ => format!("{noun}s {listed}"),
    }
}
