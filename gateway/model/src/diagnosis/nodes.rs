//! The problems of single nodes: their absence, healing, health and links.

use std::time::{Duration, SystemTime};

use super::shards::has_quorum;
use super::{age_of, format_micros, list};
use crate::{
    ClusterChangeStatus, ClusterChangeType, ClusterProblem, ClusterProblemCode as Code, ClusterStatus,
    NodeRole, NodeStatus, Severity,
};

/// A rejoin needs attention for this long. Nobody can acknowledge it, so it must not fail a check for a whole day.
const REJOIN_WARNING_AGE_MAX: Duration = Duration::from_secs(3_600);
const REJOIN_AGE_MAX: Duration = Duration::from_secs(86_400);
const LAG_ENTRIES_MAX: u64 = 1_000;

pub(super) fn find(cluster: &ClusterStatus, now: SystemTime) -> Vec<ClusterProblem> {
    let can_heal = cluster.shards.iter().all(|shard| has_quorum(shard) && shard.awaited_voters.is_empty());

    let mut problems = Vec::new();
    for node in &cluster.nodes {
        let found = [
            if node.reachable { healing(node, cluster) } else { Some(absence(node, cluster, can_heal)) },
            recent_rejoin(node, now),
            retired_files(node),
            displaced_directory(node),
            degraded(node),
            probation(node),
            slow_link(node, cluster),
            behind(node, cluster),
            shared_address(node),
            gateway_with_replicas(node, cluster),
        ];
        problems.extend(found.into_iter().flatten().map(|problem| problem.on_nodes([node.id])));
        problems.extend(missing_links(node, cluster));
    }
    problems
}

/// Explains an unreachable node. The cluster `can_heal` while every shard can elect a leader.
fn absence(node: &NodeStatus, cluster: &ClusterStatus, can_heal: bool) -> ClusterProblem {
    let NodeStatus { id, peer, .. } = node;
    let observer = cluster.answered_by;
    let unreachable = format!("node {observer} cannot reach node {id} at {peer}");

    let reaches = |other: &&NodeStatus| {
        other.id != observer && other.round_trips.iter().flatten().any(|trip| trip.node == *id)
    };
    let is_link_in_question = node.recorded_peer.is_none() && !node.waiting_to_rejoin;
    if let Some(other) = cluster.nodes.iter().find(reaches).filter(|_| is_link_in_question) {
        let cause = format!("{unreachable}, but node {} is connected to it", other.id);
        return ClusterProblem::warning(Code::LinkDown, cause, "check the network between them");
    }

    if let Some(problem) = healing(node, cluster).filter(|_| can_heal || node.evacuated) {
        return problem;
    }
    if node.waiting_to_rejoin {
        let cause = format!("node {id} is running, but cannot use its data directory, and waits to rejoin");
        let remedy = match can_heal {
            true => "if that lasts, read the reason in its log",
            false => "mount its volume, because no node can rejoin without a quorum",
        };
        return ClusterProblem::warning(Code::WaitingToRejoin, cause, remedy);
    }

    let is_rejoining =
        |change: &ClusterChangeStatus| change.kind == ClusterChangeType::Rejoin && change.node == Some(*id);
    if can_heal && cluster.change.as_ref().is_some_and(is_rejoining) {
        let cause = format!("node {id} is rejoining, and serves no requests yet");
        return ClusterProblem::warning(Code::NodeUnreachable, cause, "start it if it is not running");
    }

    if let Some(recorded) = &node.recorded_peer {
        let cause =
            format!("{unreachable}, which is from its configuration; the cluster has recorded {recorded}");
        let remedy = format!(
            "if node {id} runs, correct the address that is wrong: in the configuration of node {observer}, or with \
             `flashsale cluster set-address`"
        );
        return ClusterProblem::warning(Code::NodeUnreachable, cause, remedy);
    }

    // A start would erase the node's copy of any write that the others gave up.
    let remedy = match can_heal && node.role != NodeRole::Gateway {
        true => "start it, or replace it if it is lost or `cluster accept-loss` went on without it",
        false => "start it",
    };
    ClusterProblem::warning(Code::NodeUnreachable, unreachable, remedy)
}

/// Says why the cluster does not heal the node, or that it has moved the node's replicas away.
fn healing(node: &NodeStatus, cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let id = node.id;
    if let Some(reason) = &node.cannot_heal {
        let cause = format!("the cluster cannot heal node {id}: {reason}");
        let remedy = match node.reachable || node.waiting_to_rejoin {
            true => "healing goes on once that has changed".to_owned(),
            false => format!("node {id} is down, so start it first if you can"),
        };
        return Some(ClusterProblem::warning(Code::CannotHeal, cause, remedy));
    }
    if !node.evacuated || node.waiting_to_rejoin {
        return None;
    }

    let (cause, remedy) = if !node.reachable {
        (
            format!("node {id} is evacuated, because it was unreachable for `cluster.auto_heal_after`"),
            format!("start it or, if it is permanently lost, run `flashsale cluster remove-node {id}`"),
        )
    } else if !cluster.auto_heal {
        (
            format!("node {id} is back from its evacuation"),
            "give it replicas with `flashsale cluster rebalance`".to_owned(),
        )
    } else {
        return None;
    };
    Some(ClusterProblem::warning(Code::NodeEvacuated, cause, remedy))
}

/// A node that starts on the wrong disk rejoins, and then looks healthy.
fn recent_rejoin(node: &NodeStatus, now: SystemTime) -> Option<ClusterProblem> {
    let time = node.rejoined_at.as_ref()?;
    let age = age_of(time, now).filter(|&age| age < REJOIN_AGE_MAX)?;

    let mut cause = format!("node {} lost its data directory, and began to rejoin at {time}", node.id);
    if node.rejoin_streak > 1 {
        cause += &format!(", which makes {} rejoins in a row", node.rejoin_streak);
    }
    let remedy = "unless you expected that, check that its data directory is on the right volume";
    let severity = if age < REJOIN_WARNING_AGE_MAX { Severity::Warning } else { Severity::Info };
    Some(ClusterProblem::warning(Code::RecentRejoin, cause, remedy).with_severity(severity))
}

fn retired_files(node: &NodeStatus) -> Option<ClusterProblem> {
    node.has_retired_files.then(|| {
        let cause = format!("node {} has files from before a rejoin, which may have the only copy of an order, and in which no buyer is erased", node.id);
        let remedy = "list their orders, and then delete `retired` in its data directory";
        ClusterProblem::warning(Code::RetiredFiles, cause, remedy).with_severity(Severity::Info)
    })
}

fn displaced_directory(node: &NodeStatus) -> Option<ClusterProblem> {
    let id = node.id;
    node.directory_displaced.then(|| {
        let cause = format!(
            "node {id} runs on a data directory to which its path no longer leads, for example because a volume was \
             mounted over it"
        );
        let remedy = format!("check the mount, and restart the node once `flashsale cluster can-stop {id}` passes");
        ClusterProblem::warning(Code::DirectoryDisplaced, cause, remedy)
    })
}

fn degraded(node: &NodeStatus) -> Option<ClusterProblem> {
    let cause = format!("node {} is degraded: {}", node.id, node.degraded.as_ref()?);
    let remedy = if node.short_of_memory { "give it more memory" } else { "check its disk" };
    Some(ClusterProblem::warning(Code::NodeDegraded, cause, remedy))
}

fn probation(node: &NodeStatus) -> Option<ClusterProblem> {
    node.links_on_probation.then(|| {
        let cause = format!("the links of node {} are on probation, because several have stalled", node.id);
        ClusterProblem::warning(Code::LinksOnProbation, cause, "check its network for packet loss")
    })
}

fn slow_link(node: &NodeStatus, cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let limit = cluster.round_trip_limit_micros?;
    let longest = node.round_trips.iter().flatten().max_by_key(|trip| trip.micros);
    let trip = longest.filter(|trip| trip.micros > limit / 2)?;

    let cause = format!(
        "the round trip from node {} to node {} takes {}, which slows requests; above {}, leaders can be unstable",
        node.id,
        trip.node,
        format_micros(trip.micros),
        format_micros(limit)
    );
    let remedy = "check the network or, between regions, raise `cluster.heartbeat`";
    Some(ClusterProblem::warning(Code::SlowLink, cause, remedy))
}

fn missing_links(node: &NodeStatus, cluster: &ClusterStatus) -> Vec<ClusterProblem> {
    let Some(trips) = &node.round_trips else { return Vec::new() };
    let is_missing = |other: &&NodeStatus| {
        other.reachable && other.id != node.id && trips.iter().all(|trip| trip.node != other.id)
    };

    let problems = cluster.nodes.iter().filter(is_missing).map(|other| {
        let cause = format!("node {} is not connected to node {}", node.id, other.id);
        ClusterProblem::warning(Code::LinkDown, cause, "check the network between them")
            .on_nodes([node.id, other.id])
    });
    problems.collect()
}

/// New replicas are behind during a change, which needs no attention.
fn behind(node: &NodeStatus, cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let lagging = cluster
        .shards
        .iter()
        .filter(|shard| shard.replica(node.id).is_some_and(|replica| replica.lag > LAG_ENTRIES_MAX));
    let shards = Vec::from_iter(lagging.map(|shard| shard.id));

    (!shards.is_empty() && cluster.change.is_none()).then(|| {
        let cause = format!(
            "node {} is behind in {}, which is normal after a restart",
            node.id,
            list("shard", &shards)
        );
        ClusterProblem::warning(Code::ReplicaBehind, cause, "if that lasts, check its disk and CPU")
            .with_severity(Severity::Info)
            .on_shards(shards)
    })
}

fn shared_address(node: &NodeStatus) -> Option<ClusterProblem> {
    let cause = format!("on node {}, {}", node.id, node.shared_address.as_ref()?);
    let remedy = "if that address is a proxy or your backend, correct `[limits]`";
    Some(ClusterProblem::warning(Code::SharedAddress, cause, remedy))
}

fn gateway_with_replicas(node: &NodeStatus, cluster: &ClusterStatus) -> Option<ClusterProblem> {
    let mut members = cluster.shards.iter().flat_map(|shard| &shard.members);
    let is_gateway = node.role == NodeRole::Gateway;

    (is_gateway && cluster.change.is_none() && members.any(|member| member.node == node.id)).then(|| {
        let cause = format!("node {} is a gateway, but still holds replicas", node.id);
        ClusterProblem::warning(
            Code::GatewayHoldsReplicas,
            cause,
            "move them with `flashsale cluster rebalance`",
        )
    })
}
