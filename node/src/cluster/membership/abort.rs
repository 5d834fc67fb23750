//! Plans the abort of a cluster change or of node replacements. This module does no I/O.
//!
//! An abort is itself a change. It moves each shard off the new nodes by joint consensus, and retires them
//! only afterwards, so it never discards a replica that a quorum needs.

use std::collections::BTreeSet;

use raft::members::Members;
use raft::types::NodeId;

use crate::base::placement;
use crate::cluster::membership::change_planner::{continue_replacement_remedy, spare_remedy};
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::cures::records::Cure;
use crate::cluster::membership::cures::room;
use crate::cluster::membership::layout::{
    ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove,
};
use crate::cluster::membership::node_reports::ClusterReport;

/// Returns a layout in which the abort is in progress, or one without a change if there is nothing to abort.
///
/// # Errors
/// Fails if the abort could not complete.
pub(super) fn plan_abort(
    current_layout: &ClusterLayout,
    report: &ClusterReport,
) -> Result<ClusterLayout, ChangeRefusal> {
    let mut layout = current_layout.clone();
    let aborted = layout.active_change.take();
    if aborted.is_none() && report.replacements.unfinished_replacement().is_none() {
        return Ok(layout);
    }

    if let Some(change) = aborted.as_ref().filter(|change| change.healed_node().is_some()) {
        return abort_cure(current_layout, change, report);
    }

    let mut leaving_nodes = end_replacements(&mut layout, report);
    if let Some(aborted) = &aborted {
        leaving_nodes.extend(&aborted.joining_nodes);
        layout.replica_count = aborted.previous_replica_count;
    }

    let responding = report.responding_nodes();
    let mut moves = Vec::new();
    for (shard, members) in report.shard_memberships.iter().enumerate() {
        if !members.is_quorum(&responding) {
            return Err(ChangeRefusal::NoQuorumForAbort { shard });
        }

        let voters = members.target_voters();
        let earlier_voters = match &aborted {
            Some(aborted) => aborted.moves[shard].original_voters.clone(),
            None => voters.iter().flat_map(|&node| report.replacements.unretired_lineage(node)).collect(),
        };
        let target_voters = choose_voters(&layout, &voters, &earlier_voters, &leaving_nodes, &responding);

        // A node becomes a voter only once it has connected to all the others.
        let can_move = if target_voters.is_subset(&voters) {
            (&target_voters & &responding).len() * 2 > target_voters.len()
        } else {
            target_voters.is_subset(&responding)
        };
        if let Some(&node) = target_voters.difference(&responding).next().filter(|_| !can_move) {
            let remedy = match report.replacements.unretired_lineage(node)[..] {
                [.., old, new] => continue_replacement_remedy(old, new),
                _ => spare_remedy(node),
            };
            return Err(ChangeRefusal::VoterUnreachableForAbort { node, shard, remedy });
        }

        if target_voters.len() < usize::from(layout.replica_count) {
            return Err(ChangeRefusal::TooFewNodesAfterAbort { shard });
        }
        moves.push(PlannedMove { original_voters: voters, target_voters });
    }

    layout.preferred_leaders =
        placement::choose_leaders(&Vec::from_iter(moves.iter().map(|planned| planned.target_voters.clone())));
    layout.active_change = Some(ActiveChange {
        request: ActiveChange::STORED_ABORT,
        moves,
        joining_nodes: BTreeSet::new(),
        leaving_nodes,
        previous_replica_count: layout.replica_count,
    });
    Ok(layout)
}

/// Ends an evacuation or a readmission. The shards that have moved stay on their new nodes, and the others on their old.
fn abort_cure(
    current_layout: &ClusterLayout,
    change: &ActiveChange,
    report: &ClusterReport,
) -> Result<ClusterLayout, ChangeRefusal> {
    let node = change.healed_node().expect("the change heals a node");
    let rejoining = current_layout.rejoining_nodes().first().copied();
    if rejoining.is_some() || !change.is_evacuation_or_readmission() {
        return Err(ChangeRefusal::RejoinNotAbortable { node: rejoining.unwrap_or(node) });
    }

    let responding = report.responding_nodes();
    if let Some(shard) = report.shard_memberships.iter().position(|members| !members.is_quorum(&responding)) {
        return Err(ChangeRefusal::NoQuorumForAbort { shard });
    }

    let mut layout = current_layout.clone();
    if matches!(change.request, ClusterChange::Heal { cure: Cure::Evacuate, .. }) {
        layout.healing.aborted_evacuations.insert(node);
    }

    let mut moves = Vec::new();
    for (shard, members) in (0..).zip(&report.shard_memberships) {
        let original_voters = members.target_voters();
        let target_voters = room::staying_voters(&layout, &original_voters);
        room::keep_leader_among_voters(&mut layout, shard, &target_voters);
        moves.push(PlannedMove { original_voters, target_voters });
    }

    layout.active_change =
        Some(ActiveChange { request: ActiveChange::STORED_ABORT, moves, ..change.clone() });
    Ok(layout)
}

/// Returns the nodes to retire so that each lineage has one node left, and adds the new nodes to `layout`.
///
/// The oldest node that still votes stays. One that has left every shard cannot return, because a concurrent
/// replacement request may be retiring it.
fn end_replacements(layout: &mut ClusterLayout, report: &ClusterReport) -> BTreeSet<NodeId> {
    let voters = BTreeSet::from_iter(report.shard_memberships.iter().flat_map(Members::all_voters));
    let mut leaving_nodes = BTreeSet::new();
    for &voter in &voters {
        let lineage = report.replacements.unretired_lineage(voter);
        let staying = lineage.iter().copied().find(|node| voters.contains(node));
        leaving_nodes.extend(lineage.into_iter().filter(|&node| Some(node) != staying));
    }
    for (&id, address) in report.shard_memberships.iter().flat_map(|members| &members.addresses) {
        if report.replacements.unretired_lineage(id).len() > 1 {
            let reported = report.report(id).map(|report| report.node.clone()).unwrap_or_default();
            layout.nodes.entry(id).or_insert(LayoutNode { peer_address: address.clone(), ..reported });
        }
    }
    leaving_nodes
}

/// Chooses a shard's voters after the abort. It keeps the present `voters` where it can, so that the abort
/// copies little data and depends on few nodes.
fn choose_voters(
    layout: &ClusterLayout,
    voters: &BTreeSet<NodeId>,
    earlier_voters: &BTreeSet<NodeId>,
    leaving_nodes: &BTreeSet<NodeId>,
    responding: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let mut candidates = &(voters | earlier_voters) - leaving_nodes;
    candidates.retain(|node| layout.nodes.contains_key(node));
    candidates.extend(layout.storage_nodes(leaving_nodes).into_keys());
    let zone = |node: &NodeId| layout.nodes[node].zone.as_deref();
    let mut chosen = BTreeSet::new();
    for _ in 0..layout.replica_count {
        let best = candidates.difference(&chosen).copied().min_by_key(|node| {
            let in_zone = chosen.iter().filter(|&other| zone(node).is_some() && zone(other) == zone(node));
            (
                !voters.contains(node),
                !responding.contains(node),
                in_zone.count(),
                !earlier_voters.contains(node),
            )
        });
        chosen.extend(best);
    }
    chosen
}
