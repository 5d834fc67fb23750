//! Decides whether a rejoin or another cure may start, and plans a rejoin. This module does no I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use raft::members::Members;
use raft::types::NodeId;

use super::records::{Cure, RejoinRecord};
use crate::base::placement;
use crate::cluster::membership::change_planner::check_no_replacement;
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::layout::{ActiveChange, ClusterChange, ClusterLayout, PlannedMove};
use crate::cluster::membership::node_reports::ClusterReport;

/// A rejoin that is this old no longer delays the next.
const STREAK_AGE_MAX_MS: u64 = 86_400_000;
/// Limits the backoff to about nine times `cluster.auto_heal_after`.
const BACKOFF_DOUBLINGS_MAX: u8 = 9;
/// The first backoff is this fraction of `cluster.auto_heal_after`.
const BACKOFF_DIVISOR: u32 = 60;

/// Checks that the cluster may start a cure for `node` without an operator.
pub(crate) fn check_cure(
    layout: &ClusterLayout,
    cure: Cure,
    node: NodeId,
    report: &ClusterReport,
) -> Result<(), ChangeRefusal> {
    check_no_replacement(report)?;
    if let Some(change) = &layout.active_change
        && (cure == Cure::Readmit || !yields_to_loss_of(node, change))
    {
        return Err(refuse_during(change, cure, node));
    }

    if cure == Cure::Evacuate && layout.healing.aborted_evacuations.contains(&node) {
        return Err(ChangeRefusal::EvacuationAborted);
    }

    let is_lost = |other: &NodeId| !report.is_reachable(*other) && is_needed(layout, *other, report);
    if let Some(other) = layout.nodes.keys().copied().filter(|&other| other != node).find(is_lost) {
        return Err(ChangeRefusal::SeveralLost { other });
    }

    // The links of the node that asks may be at fault.
    if cure == Cure::Evacuate && (report.is_connected(node) || report.is_reachable(node)) {
        return Err(ChangeRefusal::ReachedByOthers { node });
    }
    check_quorum_without(node, report)
}

/// A change that needs the lost `node` cannot finish by itself, so the refusal must tell the operator what to do.
fn refuse_during(active: &ActiveChange, cure: Cure, node: NodeId) -> ChangeRefusal {
    let change = active.requested_change().to_string();
    match cure {
        Cure::Rejoin if active.has_target(node) => ChangeRefusal::RejoinNeededByChange { change, node },
        Cure::Evacuate if active.has_target(node) => ChangeRefusal::LostNodeNeededByChange { change, node },
        _ => ChangeRefusal::CureMustWait { change },
    }
}

/// Returns whether `change` is a cure of the lost `node` itself, one that would wait for that node, or one that restores
/// no redundancy.
fn yields_to_loss_of(node: NodeId, change: &ActiveChange) -> bool {
    match change.request {
        ClusterChange::Heal { cure: Cure::Readmit, .. } => true,
        ClusterChange::Heal { node: subject, .. } if subject == node => true,
        ClusterChange::Heal { .. } => change.has_target(node),
        _ => false,
    }
}

/// Returns whether a shard has a replica on `node`, or is about to get one.
fn is_needed(layout: &ClusterLayout, node: NodeId, report: &ClusterReport) -> bool {
    report.shard_memberships.iter().any(|members| members.contains(node))
        || layout.active_change.as_ref().is_some_and(|change| change.has_target(node))
}

fn check_quorum_without(node: NodeId, report: &ClusterReport) -> Result<(), ChangeRefusal> {
    let mut others = report.responding_nodes();
    others.remove(&node);

    match report.shard_memberships.iter().position(|members| !members.is_quorum(&others)) {
        Some(shard) => Err(ChangeRefusal::NoQuorumWithout { node, shard }),
        None => Ok(()),
    }
}

/// Refuses an evacuation after which one zone could acknowledge a write alone.
pub(crate) fn check_zones(layout: &ClusterLayout, moves: &[PlannedMove]) -> Result<(), ChangeRefusal> {
    let is_worse = |planned: &PlannedMove| {
        layout.has_zone_majority(&planned.target_voters)
            && !layout.has_zone_majority(&planned.original_voters)
    };
    moves.iter().position(is_worse).map_or(Ok(()), |shard| Err(ChangeRefusal::NoSpareInZone { shard }))
}

/// Returns how long a node that keeps losing its data must still wait for its next rejoin.
pub(crate) fn backoff_left(record: RejoinRecord, auto_heal_after: Duration, now_ms: u64) -> Duration {
    let Some(doublings) = record.streak.checked_sub(1) else { return Duration::ZERO };

    let backoff = auto_heal_after / BACKOFF_DIVISOR * (1 << doublings.min(BACKOFF_DOUBLINGS_MAX));
    backoff.saturating_sub(Duration::from_millis(now_ms.abs_diff(record.started_at_ms)))
}

/// Returns a layout in which `node` rejoins, or one without a change if the node needs no rejoin.
///
/// # Errors
/// Fails if the rejoin must not start.
pub(crate) fn plan_rejoin(
    current_layout: &ClusterLayout,
    node: NodeId,
    request: &ClusterChange,
    report: &ClusterReport,
    now_ms: u64,
) -> Result<ClusterLayout, ChangeRefusal> {
    let mut layout = current_layout.clone();
    if !layout.nodes.contains_key(&node) || layout.is_leaving_or_removed(node) {
        return Err(ChangeRefusal::NotMember { node });
    }

    let mut record = layout.healing.rejoin(node);
    let is_under_way = record.is_retiring || layout.rejoining_nodes().contains(&node);
    if report.is_reachable(node) && !is_under_way {
        layout.active_change = None;
        return Ok(layout);
    }

    // An application proves that the directory is lost. An operator's request does not, and a retirement is final.
    let has_applied = matches!(request, ClusterChange::Heal { .. });
    if !has_applied && !is_under_way && report.is_connected(node) {
        return Err(ChangeRefusal::ReachedByOthers { node });
    }

    record.is_requested |= !has_applied;
    if record.is_requested {
        check_no_replacement(report)?;
        check_quorum_without(node, report)?;
    } else {
        check_cure(current_layout, Cure::Rejoin, node, report)?;
    }

    if !record.is_retiring && !report.is_reachable(node) && (has_applied || !is_under_way) {
        let is_recent = now_ms.abs_diff(record.started_at_ms) < STREAK_AGE_MAX_MS;
        record.streak = if is_recent { record.streak.saturating_add(1) } else { 1 };
        record.started_at_ms = now_ms;
        record.is_retiring = true;
    }
    layout.healing.rejoins.insert(node, record);

    // Any change carries out a rejoin, so one that is in progress keeps its moves.
    let is_taken_over = |change: &ActiveChange| match change.request {
        ClusterChange::Heal { cure: Cure::Rejoin, node: subject } => subject == node,
        ClusterChange::Heal { cure, .. } => cure == Cure::Readmit,
        _ => false,
    };
    // The node's own evacuation may be waiting for room, which the node needs nowhere else once it is back.
    layout
        .active_change
        .take_if(|change| change.request == ClusterChange::Heal { cure: Cure::Evacuate, node });

    match &mut layout.active_change {
        Some(change) if is_taken_over(change) => change.request = request.clone(),
        Some(_) => {}
        None => keep_placement(&mut layout, request, report),
    }
    Ok(layout)
}

/// Starts a change that ends with the voters that the shards have now.
fn keep_placement(layout: &mut ClusterLayout, request: &ClusterChange, report: &ClusterReport) {
    let voters = Vec::from_iter(report.shard_memberships.iter().map(Members::target_voters));
    let has_its_leader = |(voters, leader): (&BTreeSet<NodeId>, &NodeId)| voters.contains(leader);
    if layout.preferred_leaders.is_empty()
        || !voters.iter().zip(&layout.preferred_leaders).all(has_its_leader)
    {
        layout.preferred_leaders = placement::choose_leaders(&voters);
    }

    let moves = voters
        .into_iter()
        .map(|voters| PlannedMove { original_voters: voters.clone(), target_voters: voters });
    layout.active_change = Some(ActiveChange {
        request: request.clone(),
        moves: moves.collect(),
        joining_nodes: BTreeSet::new(),
        leaving_nodes: BTreeSet::new(),
        previous_replica_count: layout.replica_count,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_a_limit() {
        let seconds_left = |streak, now_ms| {
            let record = RejoinRecord { streak, ..RejoinRecord::default() };
            backoff_left(record, Duration::from_secs(600), now_ms).as_secs()
        };

        assert_eq!([0, 1, 2, 10, u8::MAX].map(|streak| seconds_left(streak, 0)), [0, 10, 20, 5120, 5120]);
        assert_eq!([15_000, 25_000].map(|now_ms| seconds_left(2, now_ms)), [5, 0]);
    }
}
