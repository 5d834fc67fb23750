//! The problems of shards: their quorums, leaders, time and placement.

use std::collections::{BTreeMap, BTreeSet};

use super::{format_gap, list};
use crate::{
    ClusterProblem, ClusterProblemCode as Code, ClusterStatus, MemberRole, NodeRole, Severity, ShardStatus,
};

/// Log time may differ from the nodes' clocks by this much.
pub const LOG_TIME_GAP_MAX_MILLIS: u64 = 5_000;

pub(super) fn find(cluster: &ClusterStatus) -> Vec<ClusterProblem> {
    let outages = [
        no_quorum(cluster),
        awaiting_voter(cluster),
        no_leader(cluster),
        no_memory(cluster),
        paused(cluster),
    ];
    let mut problems = Vec::from_iter(
        outages.into_iter().flatten().map(|problem| problem.with_severity(Severity::Critical)),
    );

    let offsets = cluster.shards.iter().filter_map(|shard| Some((shard.id, shard.log_time_offset_millis?)));
    problems.extend(wrong_log_time(offsets));
    problems.extend(partly_paused(cluster));
    problems.extend(cut_off(cluster));
    problems.extend(no_failover(cluster));
    problems.extend(zone_majority(cluster));
    problems
}

pub(super) fn has_quorum(shard: &ShardStatus) -> bool {
    shard.is_quorum(|node| shard.replica(node).is_some())
}

/// Returns `None` if no shard matches.
fn select(cluster: &ClusterStatus, matches: impl Fn(&ShardStatus) -> bool) -> Option<Vec<u16>> {
    let ids = Vec::from_iter(cluster.shards.iter().filter(|shard| matches(shard)).map(|shard| shard.id));
    (!ids.is_empty()).then_some(ids)
}

/// Says how to bring back the `absent` nodes. Some of them may be running already.
fn steps_to_bring_back(cluster: &ClusterStatus, absent: &[u64]) -> String {
    let is_waiting = |&id: &u64| cluster.node(id).is_some_and(|node| node.waiting_to_rejoin);
    let (waiting, stopped): (Vec<u64>, Vec<u64>) = absent.iter().copied().partition(is_waiting);

    let start = (!stopped.is_empty()).then(|| format!("start {}", list("node", &stopped)));
    let mount =
        (!waiting.is_empty()).then(|| format!("mount the data directory of {}", list("node", &waiting)));
    Vec::from_iter(start.into_iter().chain(mount)).join(" and ")
}

fn no_quorum(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let shards = select(cluster, |shard| !has_quorum(shard))?;
    let absent_voters = cluster.shards.iter().filter(|shard| !has_quorum(shard)).flat_map(|shard| {
        shard.voter_sets().into_iter().flatten().filter(|&voter| shard.replica(voter).is_none())
    });
    let absent = Vec::from_iter(absent_voters);

    let remedy = if cluster.nodes.iter().any(|node| node.waiting_to_rejoin && absent.contains(&node.id)) {
        steps_to_bring_back(cluster, &absent)
    } else {
        "start the stopped nodes, or restore the network between them".to_owned()
    };
    let cause =
        format!("there is no quorum for {} without {}", list("shard", &shards), list("node", &absent));
    Some(ClusterProblem::warning(Code::NoQuorum, cause, remedy).on_shards(shards).on_nodes(absent))
}

fn awaiting_voter(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let shards = select(cluster, |shard| !shard.awaited_voters.is_empty())?;
    let waiting = || cluster.shards.iter().filter(|shard| !shard.awaited_voters.is_empty());
    let awaited = Vec::from_iter(waiting().flat_map(|shard| shard.awaited_voters.iter().copied()));
    let replicas = waiting().flat_map(|shard| &shard.replicas);
    let in_doubt = Vec::from_iter(replicas.filter(|replica| replica.in_doubt).map(|replica| replica.node));

    let cause = format!(
        "{} must wait for {}, which may have the only copy of a damaged write that {} dropped after a crash",
        list("shard", &shards),
        list("node", &awaited),
        list("node", &in_doubt),
    );
    let remedy = format!(
        "{} or, if that is impossible, run `flashsale cluster accept-loss`, which can lose orders",
        steps_to_bring_back(cluster, &awaited)
    );
    Some(ClusterProblem::warning(Code::AwaitingVoter, cause, remedy).on_shards(shards).on_nodes(awaited))
}

fn no_leader(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let shards = select(cluster, |shard| {
        shard.leader.is_none() && has_quorum(shard) && shard.awaited_voters.is_empty()
    })?;

    let cause =
        format!("the nodes of {} are a quorum, but have not elected a leader", list("shard", &shards));
    let remedy = "if that lasts, check the network between them";
    Some(ClusterProblem::warning(Code::NoLeader, cause, remedy).on_shards(shards))
}

fn no_memory(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let short =
        BTreeSet::from_iter(cluster.nodes.iter().filter(|node| node.short_of_memory).map(|node| node.id));
    let shards = select(cluster, |shard| {
        has_quorum(shard) && !shard.is_quorum(|node| shard.replica(node).is_some() && !short.contains(&node))
    })?;

    let cause =
        format!("new holds are refused on {}, because no quorum has enough memory", list("shard", &shards));
    let remedy = "give the nodes more memory, and raise `limits.memory_bytes` if it is set";
    Some(ClusterProblem::warning(Code::NoMemory, cause, remedy).on_shards(shards).on_nodes(short))
}

/// Without a payment provider, there is nothing to reconcile the orders with.
pub fn steps_to_resume(has_payment_provider: bool) -> String {
    let reconcile = if has_payment_provider { "run `flashsale reconcile`, " } else { "" };
    format!("{reconcile}correct the stock, then run `flashsale cluster resume`")
}

fn paused(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    cluster.paused.then(|| {
        let remedy = steps_to_resume(cluster.payment_provider != Some(false));
        ClusterProblem::warning(Code::Paused, "sales and payments are paused after a restore", remedy)
            .on_shards(cluster.paused_shards.clone())
    })
}

fn partly_paused(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let shards = select(cluster, |shard| {
        cluster.paused && shard.leader.is_some() && !cluster.paused_shards.contains(&shard.id)
    })?;

    let cause = format!(
        "sales go on in {}, because a node was restored with other options, or `cluster resume` was interrupted",
        list("shard", &shards)
    );
    let remedy = "finish the review, then run `flashsale cluster resume`";
    Some(ClusterProblem::warning(Code::PartlyPaused, cause, remedy).on_shards(shards))
}

/// A node that is cut off sees the same as the last node that runs.
fn cut_off(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let id = cluster.answered_by;
    let silent_count = cluster.nodes.iter().filter(|node| !node.reachable && !node.waiting_to_rejoin).count();

    (!cluster.shards.iter().all(has_quorum) && silent_count * 2 >= cluster.nodes.len()).then(|| {
        let cause = format!(
            "node {id} reaches at most half of the nodes; if the others run, node {id} is cut off and they may still sell"
        );
        ClusterProblem::warning(Code::CutOff, cause, "ask one of them for its status").on_nodes([id])
    })
}

/// `offsets` has the id of each shard, and by how many milliseconds its log time is ahead.
pub fn wrong_log_time(offsets: impl Iterator<Item = (u16, i64)>) -> Vec<ClusterProblem> {
    let far =
        BTreeSet::from_iter(offsets.filter(|(_, offset)| offset.unsigned_abs() > LOG_TIME_GAP_MAX_MILLIS));
    let cases = [
        (1, "ahead of", "early", "set it back by a restore with `--reset-log-time`"),
        (-1, "behind", "late", "run `flashsale cluster advance-time`"),
    ];

    let problems = cases.into_iter().filter_map(|(sign, side, effect, remedy)| {
        let offsets = far.iter().filter(|(_, offset)| offset.signum() == sign);
        let gap = format_gap(offsets.clone().map(|(_, offset)| offset.unsigned_abs()).max()?);
        let shards = Vec::from_iter(offsets.map(|&(id, _)| id));

        let cause = format!(
            "the log time of {} is {gap} {side} the nodes' clocks, so sales open {effect}",
            list("shard", &shards)
        );
        let remedy = format!("if the clocks are right, {remedy}");
        Some(ClusterProblem::warning(Code::WrongLogTime, cause, remedy).on_shards(shards))
    });
    problems.collect()
}

fn no_failover(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let (cause, remedy) = if cluster.nodes.len() == 1 {
        (
            "a single node has no failover: sales stop while it is down, and its disk holds the only copy of the data",
            "keep scheduled backups ([backup]) elsewhere",
        )
    } else if cluster.change.is_none() && cluster.shards.iter().any(|shard| shard.members.len() == 1) {
        (
            "each shard has one replica, so there is no failover",
            "with three storage nodes, run `flashsale cluster rebalance --replicas 3`",
        )
    } else {
        return None;
    };
    Some(ClusterProblem::warning(Code::NoFailover, cause, remedy).with_severity(Severity::Info))
}

/// Reports that the storage nodes span several zones, but the loss of a single zone would stop a replicated shard.
fn zone_majority(cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let storage_nodes = cluster.nodes.iter().filter(|node| node.role != NodeRole::Gateway);
    let zone_of: BTreeMap<u64, &str> =
        storage_nodes.filter_map(|node| Some((node.id, node.zone.as_deref()?))).collect();
    let zones: BTreeSet<&str> = zone_of.values().copied().collect();
    if zones.len() < 2 || cluster.change.is_some() {
        return None;
    }

    let is_replicated_and_stable = |shard: &&ShardStatus| {
        shard.members.len() > 1 && shard.members.iter().all(|member| member.role == MemberRole::Voter)
    };
    let (shard, zone) = cluster.shards.iter().filter(is_replicated_and_stable).find_map(|shard| {
        let has_majority = |zone: &&str| shard.is_quorum(|node| zone_of.get(&node) == Some(zone));
        Some((shard.id, zones.iter().copied().find(has_majority)?))
    })?;

    let cause = format!(
        "zone {zone} holds a majority of the replicas of shard {shard}, so its loss would stop that shard"
    );
    let remedy =
        "spread the storage nodes evenly over at least three zones, then run `flashsale cluster rebalance`";
    Some(ClusterProblem::warning(Code::ZoneMajority, cause, remedy).on_shards(vec![shard]))
}
