//! Validates a request to add, remove or rebalance nodes, and computes the new cluster layout. This module
//! does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use raft::members::Members;
use raft::types::NodeId;

use crate::base::config::{Config, Role};
use crate::base::placement;
use crate::cluster::membership::abort;
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::cures::records::Cure;
use crate::cluster::membership::cures::{policy, room};
use crate::cluster::membership::layout::{
    ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove,
};
use crate::cluster::membership::node_reports::{ClusterReport, NodeReport};

/// Returns a layout in which `request` is the change in progress. `cluster_report` must include the reports
/// of the nodes to add.
///
/// # Errors
/// Fails if the request is refused.
pub(crate) fn plan_change(
    current_layout: &ClusterLayout,
    request: &ClusterChange,
    cluster_report: &ClusterReport,
) -> Result<ClusterLayout, ChangeRefusal> {
    if *request == ClusterChange::Abort {
        return abort::plan_abort(current_layout, cluster_report);
    }

    if let ClusterChange::Heal { cure, node } = *request {
        policy::check_cure(current_layout, cure, node, cluster_report)?;
    }

    let mut layout = current_layout.clone();
    let dropped = layout.active_change.take_if(|change| gives_way(change, request, cluster_report));
    let superseded = take_superseded_change(&mut layout, request, cluster_report)?;
    layout.healing.evacuated_nodes.retain(|&node| !cluster_report.is_reachable(node));
    // An operator's change moves the remaining replicas of an evacuated node too.
    let is_automatic = matches!(request, ClusterChange::Heal { .. });
    layout.healing.aborted_evacuations.retain(|&node| is_automatic && !cluster_report.is_reachable(node));

    for (id, node) in &mut layout.nodes {
        if let Some(Ok(report)) = cluster_report.reports.get(id) {
            // Keep the stored address, which is known to work. Use the reported address only if none is
            // stored, which happens only in a single-node cluster.
            let peer_address =
                if node.peer_address.is_empty() { &report.node.peer_address } else { &node.peer_address };
            *node = LayoutNode { peer_address: peer_address.clone(), ..report.node.clone() };
        }
    }

    let is_superseding = superseded.is_some();
    let mut stored_request = request.clone();
    let (mut joining_nodes, mut leaving_nodes, previous_replica_count) = match superseded {
        Some(change) => {
            if let ClusterChange::Substitute { old, new, address } = request {
                // A further abort must end the continued one, instead of waiting for its spare.
                let is_abort = change.requested_change() == ClusterChange::Abort;
                stored_request = if is_abort { ClusterChange::Remove { node: *old } } else { change.request };
                if let ClusterChange::Add { nodes, .. } = &mut stored_request
                    && nodes.remove(old).is_some()
                {
                    nodes.insert(*new, address.clone());
                }
            }
            (change.joining_nodes, change.leaving_nodes, change.previous_replica_count)
        }
        None => (BTreeSet::new(), BTreeSet::new(), layout.replica_count),
    };

    match request {
        ClusterChange::Add { nodes, replica_count } => {
            add_nodes(&mut layout, nodes, cluster_report)?;
            joining_nodes.extend(nodes.keys());
            layout.replica_count = replica_count.unwrap_or(layout.replica_count);

            // The shards of a node that died during its rejoin lack a voter, which the new node must become.
            let mut stranded = current_layout.rejoining_nodes();
            stranded.retain(|&node| {
                layout.nodes[&node].role == Role::Storage && !cluster_report.is_reachable(node)
            });
            layout.healing.evacuated_nodes.extend(stranded);
        }
        ClusterChange::Remove { node } | ClusterChange::Substitute { old: node, .. }
            if !layout.nodes.contains_key(node) =>
        {
            return Err(ChangeRefusal::NotMember { node: *node });
        }
        ClusterChange::Remove { node } => {
            leaving_nodes.insert(*node);
            if is_superseding {
                let replica_count_min =
                    if cluster_report.is_reachable(*node) { previous_replica_count } else { 1 };
                fit_change_to_remaining_nodes(
                    &mut layout,
                    &mut leaving_nodes,
                    *node,
                    replica_count_min,
                    cluster_report,
                );
            }
        }
        ClusterChange::Substitute { old, new, address } => {
            if !is_superseding {
                if dropped.is_none() && !current_layout.healing.evacuated_nodes.contains(old) {
                    return Err(ChangeRefusal::ChangeEnded);
                }
                stored_request = ClusterChange::Remove { node: *old };
            }

            add_nodes(&mut layout, &[(*new, address.clone())].into(), cluster_report)?;
            if layout.nodes[new].role == Role::Gateway {
                return Err(ChangeRefusal::Gateway { node: *new });
            }
            joining_nodes.insert(*new);
            leaving_nodes.insert(*old);
        }
        ClusterChange::Heal { cure: Cure::Evacuate, node } => {
            // An unreachable spare could not take a replica either.
            let mut absent_nodes = cluster_report.unreachable_nodes();
            absent_nodes.retain(|id| id == node || layout.nodes[id].role == Role::Storage);
            layout.healing.evacuated_nodes.extend(absent_nodes);
        }
        ClusterChange::Heal { cure: Cure::Readmit, .. } => {}
        ClusterChange::Abort
        | ClusterChange::SetAddress { .. }
        | ClusterChange::Rejoin { .. }
        | ClusterChange::Heal { cure: Cure::Rejoin, .. } => unreachable!("planned elsewhere"),
        ClusterChange::Rebalance { replica_count } => {
            layout.replica_count = replica_count.unwrap_or(layout.replica_count)
        }
    }

    let storage_nodes = layout.storage_nodes(&leaving_nodes);
    check_node_and_replica_counts(&layout, storage_nodes.len(), request)?;
    let voters_by_shard = Vec::from_iter(cluster_report.shard_memberships.iter().map(Members::target_voters));
    let placement = placement::plan(&voters_by_shard, &storage_nodes, layout.replica_count);
    layout.preferred_leaders = placement.iter().map(|shard| shard.leader).collect();
    let moves = voters_by_shard
        .into_iter()
        .zip(placement)
        .map(|(original_voters, shard)| PlannedMove { original_voters, target_voters: shard.voters });
    let mut moves = Vec::from_iter(moves);

    for (shard, (planned, members)) in moves.iter_mut().zip(&cluster_report.shard_memberships).enumerate() {
        // An operator may have to add a node before an unreachable node can be removed. When adding, leave a
        // shard where it is if moving it would wait for the unreachable node.
        if matches!(request, ClusterChange::Add { .. })
            && planned.original_voters.len() == planned.target_voters.len()
            && planned
                .original_voters
                .intersection(&planned.target_voters)
                .any(|&node| !cluster_report.is_reachable(node))
            && planned.original_voters.iter().all(|node| storage_nodes.contains_key(node))
            && let Some(&responding) =
                planned.original_voters.iter().find(|&&node| cluster_report.is_reachable(node))
        {
            planned.target_voters.clone_from(&planned.original_voters);
            if !planned.target_voters.contains(&layout.preferred_leaders[shard]) {
                layout.preferred_leaders[shard] = responding;
            }
        }

        // Skip the check if the request supersedes an unfinished change. That change's moves must be cleaned
        // up in any case, so the new change waits for unreachable nodes instead of being refused.
        if !planned.is_complete(members) && !is_superseding {
            check_nodes_available_for_move(current_layout, shard, planned, request, cluster_report)?;
        }
    }

    if matches!(request, ClusterChange::Heal { cure: Cure::Evacuate, .. }) {
        policy::check_zones(&layout, &moves)?;
    }

    debug_assert!(
        !is_automatic || layout.replica_count == current_layout.replica_count,
        "healing never lowers the number of replicas"
    );
    debug_assert!(
        moves.iter().all(|planned| planned.target_voters.len() == usize::from(layout.replica_count)
            && planned.target_voters.is_disjoint(&leaving_nodes)),
        "a change leaves each shard with all its voters, and none on a node that it retires: {moves:?}"
    );

    if is_automatic {
        room::fit_moves(&mut layout, &mut moves, cluster_report)?;
    }

    layout.active_change = Some(ActiveChange {
        request: stored_request,
        moves,
        joining_nodes,
        leaving_nodes,
        previous_replica_count,
    });
    Ok(layout)
}

/// Returns whether `change` simply ends in favour of `request`. A cure or a rejoin adds and removes no node, so the next
/// plan can start from wherever it has got to.
fn gives_way(change: &ActiveChange, request: &ClusterChange, cluster_report: &ClusterReport) -> bool {
    match (&change.request, request) {
        (ClusterChange::Heal { .. }, _) => true,
        (
            ClusterChange::Rejoin { node: rejoining },
            ClusterChange::Remove { node } | ClusterChange::Substitute { old: node, .. },
        ) => node == rejoining || !cluster_report.is_reachable(*node),
        _ => false,
    }
}

/// Takes the change in progress out of `layout` if `request` may supersede it. A request may do so only if it
/// removes or replaces a joining or unreachable node, so that a failed node never blocks the cluster. Any
/// other request is refused while a change or a node replacement is in progress.
fn take_superseded_change(
    layout: &mut ClusterLayout,
    request: &ClusterChange,
    cluster_report: &ClusterReport,
) -> Result<Option<ActiveChange>, ChangeRefusal> {
    match (layout.active_change.take(), request) {
        (Some(change), ClusterChange::Remove { node } | ClusterChange::Substitute { old: node, .. })
            if change.joining_nodes.contains(node) || !cluster_report.is_reachable(*node) =>
        {
            Ok(Some(change))
        }
        (Some(change), _) => Err(ChangeRefusal::ChangeInProgress { reason: change.conflict_reason() }),
        (None, _) => check_no_replacement(cluster_report).map(|()| None),
    }
}

pub(crate) fn check_no_replacement(cluster_report: &ClusterReport) -> Result<(), ChangeRefusal> {
    let Some((old, new)) = cluster_report.replacements.unfinished_replacement() else { return Ok(()) };
    Err(ChangeRefusal::ReplacementInProgress { old, new, remedy: continue_replacement_remedy(old, new) })
}

/// Scales back the superseded change if, without `removed_node`, too few nodes remain to store the replicas.
/// First cancels the removal of nodes that still respond, then lowers the replica count, down to
/// `replica_count_min`.
fn fit_change_to_remaining_nodes(
    layout: &mut ClusterLayout,
    leaving: &mut BTreeSet<NodeId>,
    removed_node: NodeId,
    replica_count_min: u16,
    cluster_report: &ClusterReport,
) {
    if layout.storage_nodes(leaving).len() < usize::from(layout.replica_count) {
        // A replacement ends only when one of its two nodes is retired, so its abort cannot be cancelled.
        let is_in_replacement = |node| cluster_report.replacements.unretired_lineage(node).len() > 1;
        leaving.retain(|&node| {
            node == removed_node || !cluster_report.is_reachable(node) || is_in_replacement(node)
        });
    }
    let storage_node_count = layout.storage_nodes(leaving).len();
    let fits = |count: &u16| {
        (replica_count_min..=layout.replica_count).contains(count)
            && usize::from(*count) <= storage_node_count
    };
    layout.replica_count = Config::REPLICA_COUNTS.into_iter().rfind(fits).unwrap_or(layout.replica_count);
}

fn add_nodes(
    layout: &mut ClusterLayout,
    nodes: &BTreeMap<NodeId, String>,
    cluster_report: &ClusterReport,
) -> Result<(), ChangeRefusal> {
    if nodes.is_empty() {
        return Err(ChangeRefusal::NoNodeNamed);
    }

    let mut reports = Vec::new();
    for (&id, peer) in nodes {
        if layout.removed_nodes.contains(&id) || cluster_report.replacements.retired_nodes().contains(&id) {
            return Err(ChangeRefusal::RetiredId { node: id });
        }
        if layout.nodes.contains_key(&id) {
            return Err(ChangeRefusal::AlreadyMember { node: id });
        }

        let report = cluster_report.report(id).map_err(|reason| ChangeRefusal::NewNodeUnreachable {
            node: id,
            peer_address: peer.clone(),
            reason,
        })?;
        layout.nodes.insert(id, LayoutNode { peer_address: peer.clone(), ..report.node.clone() });
        reports.push((id, report));
    }

    for (id, report) in reports {
        check_same_cluster(layout, id, report, cluster_report)?;
    }
    match layout.nodes.iter().find(|(_, node)| node.peer_address.is_empty()) {
        Some((id, _)) => Err(ChangeRefusal::NoPeerAddress { node: *id }),
        None => Ok(()),
    }
}

/// Refuses a node that belongs to another cluster with the same name. The connection handshake cannot detect
/// this, because it compares only cluster names.
fn check_same_cluster(
    layout: &ClusterLayout,
    id: NodeId,
    report: &NodeReport,
    cluster_report: &ClusterReport,
) -> Result<(), ChangeRefusal> {
    let their_shard_count = report.shard_memberships.len();
    let our_shard_count = cluster_report.shard_memberships.len();
    if their_shard_count != our_shard_count {
        // A member that has connected to the node remembers which data directory belongs to its node id. The
        // node therefore needs a new id if it restarts with an empty directory.
        let suffix = if cluster_report.is_connected(id) { " and an unused id" } else { "" };
        return Err(ChangeRefusal::OtherShardCount {
            node: id,
            theirs: their_shard_count,
            ours: our_shard_count,
            suffix,
        });
    }

    let is_known = |node| {
        layout.nodes.contains_key(&node)
            || layout.removed_nodes.contains(&node)
            || cluster_report.replacements.retired_nodes().contains(&node)
    };
    let is_ours = |members: &Members| !members.contains(id) && members.nodes().all(is_known);
    let mut logged_memberships =
        report.shard_memberships.iter().filter(|members| members.log_index.is_some());
    if report.layout_version > layout.version || !logged_memberships.all(is_ours) {
        return Err(ChangeRefusal::OtherCluster { node: id });
    }
    Ok(())
}

fn check_node_and_replica_counts(
    layout: &ClusterLayout,
    storage_node_count: usize,
    request: &ClusterChange,
) -> Result<(), ChangeRefusal> {
    let replica_count = layout.replica_count;
    if !Config::REPLICA_COUNTS.contains(&replica_count) {
        return Err(ChangeRefusal::UnsupportedReplicaCount { replica_count });
    }
    if layout.nodes.len() > Config::NODES_MAX && matches!(request, ClusterChange::Add { .. }) {
        return Err(ChangeRefusal::TooManyNodes { nodes_max: Config::NODES_MAX });
    }
    match request {
        _ if storage_node_count >= usize::from(replica_count) => Ok(()),
        ClusterChange::Heal { .. } => Err(ChangeRefusal::NoSpare),
        ClusterChange::Remove { node } if storage_node_count == 0 => {
            Err(ChangeRefusal::OnlyStorageNode { node: *node })
        }
        ClusterChange::Remove { node } => Err(ChangeRefusal::TooFewNodesAfterRemoval {
            node: *node,
            storage_node_count,
            replica_count,
            remedy: replacement_remedy(*node),
        }),
        _ => Err(ChangeRefusal::TooFewNodes { storage_node_count, replica_count }),
    }
}

/// Returns advice for taking out a node when too few storage nodes would remain without it.
fn replacement_remedy(node: NodeId) -> String {
    format!(
        "{}, or add a storage node with `flashsale cluster add-node` and then remove node {node}",
        spare_remedy(node)
    )
}

pub(super) fn spare_remedy(node: NodeId) -> String {
    format!("replace it with `flashsale cluster replace --old {node} --new ID --peer HOST:PORT`")
}

pub(super) fn continue_replacement_remedy(old: NodeId, new: NodeId) -> String {
    format!(
        "finish with `flashsale cluster replace --old {old} --new {new} --peer HOST:PORT`; if node {new} is \
         permanently lost, {}",
        spare_remedy(new)
    )
}

/// Refuses to move a shard if nodes that do not respond would block the move or leave it without a quorum.
fn check_nodes_available_for_move(
    current_layout: &ClusterLayout,
    shard: usize,
    planned_move: &PlannedMove,
    request: &ClusterChange,
    cluster_report: &ClusterReport,
) -> Result<(), ChangeRefusal> {
    let members = &cluster_report.shard_memberships[shard];
    let removed = match *request {
        ClusterChange::Remove { node } | ClusterChange::Heal { cure: Cure::Evacuate, node } => Some(node),
        _ => None,
    };
    let find_unresponsive = |nodes: &BTreeSet<NodeId>| {
        let others = nodes.iter().filter(|&&node| Some(node) != removed);
        others.copied().find_map(|node| Some((node, cluster_report.report(node).err()?)))
    };

    let responding =
        planned_move.original_voters.iter().copied().filter(|&node| cluster_report.is_reachable(node));
    if !members.is_quorum(&responding.clone().filter(|&node| Some(node) != removed).collect()) {
        if let Some((node, reason)) = find_unresponsive(&planned_move.original_voters) {
            let suffix = removed.filter(|node| planned_move.original_voters.contains(node));
            let suffix = suffix.map_or_else(String::new, |removed| format!(" and node {removed}"));
            return Err(ChangeRefusal::NoQuorumForMove { node, shard, reason, suffix });
        }
        if let Some(node) = removed.filter(|_| responding.count() == 0) {
            return Err(ChangeRefusal::OnlyReplicaUnreachable { node, shard });
        }
    }

    let responding_target_count =
        planned_move.target_voters.iter().filter(|&&node| cluster_report.is_reachable(node)).count();
    // A majority of the target voters is enough only if the move adds no node, because an incoming node must
    // connect to every other voter.
    if planned_move.target_voters.is_subset(&planned_move.original_voters)
        && responding_target_count * 2 > planned_move.target_voters.len()
    {
        return Ok(());
    }

    let unreachable_nodes =
        current_layout.nodes.keys().copied().filter(|&node| !cluster_report.is_reachable(node));
    let can_remove_all_unreachable =
        current_layout.storage_nodes(&unreachable_nodes.chain(removed).collect()).len()
            >= usize::from(current_layout.replica_count);
    // Allow the removal of an unreachable node even if a target voter is unreachable too. Otherwise, neither
    // of two failed nodes could be removed. The move then waits until that voter is removed as well. So allow
    // this only if enough nodes would remain without all the unreachable ones.
    let may_wait =
        can_remove_all_unreachable && removed.is_some_and(|node| !cluster_report.is_reachable(node));
    match find_unresponsive(&planned_move.target_voters).filter(|_| !may_wait) {
        Some((node, reason)) => {
            let remedy = if can_remove_all_unreachable {
                format!("remove it first with `flashsale cluster remove-node {node}`")
            } else {
                replacement_remedy(node)
            };
            Err(ChangeRefusal::VoterUnreachableForMove { node, shard, reason, remedy })
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
