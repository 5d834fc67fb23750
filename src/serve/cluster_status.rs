//! Builds the cluster status from three sources: the state that each replica reports, each shard's Raft
//! membership, and the cluster layout (the replicated list of nodes).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_model::diagnosis::LOG_TIME_GAP_MAX_MILLIS;
use api_model::{
    BackupStatus, ClusterChange, ClusterChangeStatus, ClusterStatus, DifferingSetting, LeaderChange,
    LeaderChangeCause, LogTime, MemberRole, MemberStatus, MoveStage, NewNode, NodeRole, NodeStatus,
    ReplicaStatus, RoundTrip, RulesStatus, ShardMove, ShardStatus, ShardTime, TimeStep, time_text,
};
use engine::{CommandResult, Query, ShardId, ShardResponse, UnixMillis};
use futures_util::future::join_all;
use node::cluster::health::HealthReport;
use node::cluster::health::upkeep::{ClusterUpkeep, Service};
use node::replica::shard::clock::WALL_CLOCK_GAP_MAX;
use node::replica::shard::request::ShardOp;
use node::{
    AbsentVoters, ChangeProgress, Cure, DepartureCause, LogTimeAction, Node, ReplicaChangeStage,
    ReplicaInDoubt, ReplicaReport, Role,
};
use raft::members::Members;

const _: () =
    assert!(LOG_TIME_GAP_MAX_MILLIS == WALL_CLOCK_GAP_MAX.0, "the status and the log must warn alike");

/// Maximum wait for the cluster layout, after which the status is built without it. Operators need the status
/// most during an outage, when the layout may be unreadable.
const LAYOUT_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE_QUERY_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns the cluster status as seen by `node`, without its problems.
pub(super) async fn collect(node: &Node, configured_http_addresses: &BTreeMap<u64, String>) -> ClusterStatus {
    let config = &node.config;
    let report_fetches = (0..config.shard_count)
        .map(ShardId)
        .map(|shard| async move { (shard, node.cluster_view.status_reports(shard).await) });
    let layout = tokio::time::timeout(LAYOUT_TIMEOUT, node.membership.cluster_layout());
    // The report of a replica in doubt can take long, so do not wait for one from a node that hangs.
    let topology_and_doubts = async {
        let topology = node.cluster_view.topology().await;
        let responding_nodes = topology.http_addresses.keys().copied().collect();
        (topology, node.cluster_view.replicas_in_doubt_on(responding_nodes, AbsentVoters::Wait).await)
    };
    let node_reports = async {
        tokio::join!(
            node.health.fetch_reports(),
            node.health.fetch_upkeep(),
            node.health.fetch_service_errors(),
            node.cluster_view.fetch_volume_reports()
        )
    };
    let (
        reports,
        (topology, doubts),
        layout,
        paused_shards,
        (health, upkeep, service_errors, volumes),
        history,
        log_times,
        obstacles,
        rules,
    ) = tokio::join!(
        join_all(report_fetches),
        topology_and_doubts,
        layout,
        paused_shards(node),
        node_reports,
        node.health.fetch_history(),
        node.cluster_view.log_times(LogTimeAction::Compare),
        node.membership.fetch_healing_obstacles(),
        rules_status(node)
    );
    let (layout, progress) = layout.ok().and_then(Result::ok).unzip();
    let pids: BTreeMap<u64, u32> = reports
        .iter()
        .flat_map(|(_, reports)| reports.iter().map(|report| (report.node, report.pid)))
        .collect();

    // List the nodes from both the layout and the Raft memberships, because each can lack some. The
    // memberships lack nodes without replicas. The layout lacks a new node until it has finished replacing an
    // old one.
    let layout_addresses = layout
        .iter()
        .flat_map(|layout| &layout.nodes)
        .map(|(&id, layout_node)| (id, layout_node.peer_address.clone()));
    let member_addresses = topology.members.values().flat_map(|members| members.addresses.clone());
    let peer_addresses: BTreeMap<u64, String> = member_addresses.chain(layout_addresses).collect();
    let applicants = node.health.applicants();
    let now = telemetry::wall_clock::now();
    let nodes = peer_addresses.into_iter().map(|(id, peer)| {
        let layout_node = layout.as_ref().and_then(|layout| layout.nodes.get(&id));
        let configured_attributes = config.node_attributes.get(&id).cloned().unwrap_or_default();
        let (role, zone) = layout_node
            .map_or((configured_attributes.role, configured_attributes.zone), |listed| {
                (listed.role, listed.zone.clone())
            });
        let reported_http = topology.http_addresses.get(&id);
        let http_address = reported_http
            .or_else(|| configured_http_addresses.get(&id))
            .or(layout_node.map(|listed| &listed.http_address));
        let configured_peer = config
            .peer_addresses
            .get(&id)
            .filter(|address| layout.as_ref().is_none_or(|layout| !layout.is_former_address(id, address)));
        let is_peer_address_overridden =
            !peer.is_empty() && configured_peer.is_some_and(|configured| *configured != peer);
        let reachable = reported_http.is_some() || pids.contains_key(&id);
        let degraded = health.get(&id).and_then(HealthReport::describe_problem);
        let rejoin = layout.as_ref().and_then(|layout| layout.healing.rejoins.get(&id));
        let rejoin = rejoin.filter(|record| record.streak > 0);
        let upkeep = upkeep.reports.get(&id);
        let service_error = |service| service_errors.get(&id)?.get(&service).cloned();
        NodeStatus {
            id,
            http: http_address.cloned().unwrap_or_default(),
            console_url: None,
            peer: configured_peer.unwrap_or(&peer).clone(),
            recorded_peer: is_peer_address_overridden.then_some(peer),
            reachable,
            unreachable_since: history.last_heard.get(&id).filter(|_| !reachable).copied().map(time_text),
            pid: pids.get(&id).copied(),
            role: match role {
                Role::Storage => NodeRole::Storage,
                Role::Gateway => NodeRole::Gateway,
            }
            .into(),
            zone,
            degraded_since: history
                .degraded_since
                .get(&id)
                .filter(|_| degraded.is_some())
                .copied()
                .map(time_text),
            degraded,
            short_of_memory: health.get(&id).is_some_and(HealthReport::is_short_of_memory),
            links_on_probation: health.get(&id).is_some_and(HealthReport::has_unsteady_links),
            evacuated: layout.as_ref().is_some_and(|layout| layout.healing.evacuated_nodes.contains(&id)),
            cannot_heal: obstacles.get(&id).cloned(),
            shared_address: health.get(&id).and_then(HealthReport::shared_address),
            identity_provider_error: service_error(Service::IdentityProvider),
            mail_error: service_error(Service::Mail),
            round_trips: health.get(&id).map(|report| {
                report
                    .round_trips
                    .iter()
                    .map(|(&node, &time)| RoundTrip { node, micros: to_micros(time) })
                    .collect()
            }),
            waiting_to_rejoin: !reachable && applicants.contains(&id),
            rejoined_at: rejoin.map(|record| time_text(UnixMillis(record.started_at_ms))),
            rejoin_streak: rejoin.map_or(0, |record| record.streak),
            started_at: upkeep.map(|report| time_text(unix_millis(now.saturating_sub(report.uptime)))),
            certificate_expires_at: upkeep.and_then(|report| report.certificate_expires_at).map(time_text),
            ca_expires_at: upkeep.and_then(|report| report.ca_expires_at).map(time_text),
            has_retired_files: volumes.get(&id).is_some_and(|report| report.has_retired_files),
            directory_displaced: volumes.get(&id).is_some_and(|report| report.is_displaced),
        }
    });

    let shards = reports.iter().filter_map(|(shard, reports)| {
        let status = shard_status(*shard, topology.members.get(shard)?, reports, &doubts.replicas);
        Some(ShardStatus {
            log_time_offset_millis: log_times.get(shard).map(|time| time.offset_ms),
            ..status
        })
    });
    let shards = Vec::from_iter(shards);
    // A restarted replica has an older version until a leader tells it what is committed.
    let rules = rules.filter(|_| shards.iter().all(|shard| shard.leader.is_some()));
    let voter_count = || {
        let members = topology.members.values().next()?;
        u16::try_from(members.target_voters().len()).ok()
    };

    ClusterStatus {
        name: config.cluster_name.clone(),
        answered_by: config.node,
        scheduled_backups: false,
        payment_provider: Some(false),
        test_mode: false,
        open_buyers_exposed: false,
        paused: !paused_shards.is_empty(),
        paused_shards,
        unfinished_replacement: node.membership.unfinished_replacement().map(|(old, new)| vec![old, new]),
        auto_heal: config.auto_heal_after.is_some(),
        nodes: nodes.collect(),
        shards,
        replicas: layout
            .as_ref()
            .map(|layout| layout.replica_count)
            .or_else(voter_count)
            .unwrap_or(config.replica_count),
        round_trip_limit_micros: Some(to_micros(config.timing.heartbeat * 3 / 2)),
        change: progress
            .filter(|progress| !progress.is_done)
            .and_then(|progress| Some(change_status(progress.change.clone()?, progress))),
        sales: Vec::new(),
        sale_count: 0,
        sales_per_shard: Vec::new(),
        leader_changes: history.leader_changes.iter().map(leader_change).collect(),
        rules,
        backups: backup_status(&upkeep),
        differing_settings: upkeep
            .differing_settings
            .iter()
            .map(|(name, nodes)| DifferingSetting { name: name.clone(), nodes: nodes.clone() })
            .collect(),
        problems: Vec::new(),
    }
}

/// The last good backup may be that of an earlier leader.
fn backup_status(upkeep: &ClusterUpkeep) -> Option<BackupStatus> {
    let reports = || upkeep.reports.values();
    let (time, id) = reports().filter_map(|report| report.last_backup.clone()).max().unzip();
    let error = reports().find_map(|report| report.backup_error.clone());

    (id.is_some() || error.is_some()).then(|| BackupStatus {
        last_good: id,
        last_good_at: time.map(time_text),
        error,
    })
}

async fn rules_status(node: &Node) -> Option<RulesStatus> {
    let progress = node.membership.upgrade_progress().await?;
    Some(RulesStatus {
        active: progress.active_version,
        newest: progress.newest_version,
        held_back_by: Vec::from_iter(progress.awaited_nodes),
        outdated_nodes: Vec::from_iter(progress.outdated_nodes),
    })
}

fn leader_change(change: &node::LeaderChange) -> LeaderChange {
    let cause = match change.cause {
        Some(DepartureCause::Silent) => LeaderChangeCause::Silent,
        Some(DepartureCause::Exited) => LeaderChangeCause::Exited,
        Some(DepartureCause::Shutdown) => LeaderChangeCause::Shutdown,
        Some(DepartureCause::Balance) => LeaderChangeCause::Balance,
        Some(DepartureCause::Disk) => LeaderChangeCause::Disk,
        Some(DepartureCause::Memory) => LeaderChangeCause::Memory,
        Some(DepartureCause::Links) => LeaderChangeCause::Links,
        Some(DepartureCause::Membership) => LeaderChangeCause::Membership,
        None => LeaderChangeCause::Unknown,
    };
    LeaderChange {
        at: time_text(change.at),
        shard: change.shard.0,
        from: change.from.node,
        to: change.to.node,
        term: change.to.term,
        cause: cause.into(),
    }
}

pub(super) async fn log_time(node: &Node, action: LogTimeAction) -> LogTime {
    let reports = node.cluster_view.log_times(action).await;
    let not_answered =
        (0..node.config.shard_count).filter(|&id| !reports.contains_key(&ShardId(id))).collect();

    let shards = reports.into_iter().map(|(shard, report)| ShardTime {
        id: shard.0,
        offset_millis: report.offset_ms,
        step: report.step.map(|due| TimeStep {
            ending_reservations: due.reservation_count,
            ending_admissions: due.admission_count,
            opening: Vec::from_iter(due.opening),
            closing: Vec::from_iter(due.closing),
        }),
    });
    LogTime { shards: shards.collect(), not_answered }
}

pub(super) fn unix_millis(since_epoch: Duration) -> UnixMillis {
    UnixMillis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

fn to_micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// A shard never pauses again, so its leader is asked only if this node has no replica that has resumed.
async fn paused_shards(node: &Node) -> Vec<u16> {
    let deadline = tokio::time::Instant::now() + PAUSE_QUERY_TIMEOUT;
    let mut queries = Vec::new();
    for (shard, stats) in node.replicas.shard_stats() {
        let op = ShardOp::Query(Query::Recovery);
        let was_paused = stats.is_paused();
        let may_be_paused = was_paused || !node.replicas.members(shard).is_voter(node.config.node);
        if may_be_paused && stats.can_serve() {
            queries.push(async move {
                let is_paused = match node.router.request(shard, op, deadline).await {
                    Ok(CommandResult::Done { response: ShardResponse::Recovery(state), .. }) => {
                        state.is_paused
                    }
                    _ => was_paused,
                };
                is_paused.then_some(shard.0)
            });
        }
    }
    join_all(queries).await.into_iter().flatten().collect()
}

pub(super) fn change_status(change: node::ClusterChange, progress: ChangeProgress) -> ClusterChangeStatus {
    let change = match change {
        node::ClusterChange::Add { nodes, replica_count: replicas_per_shard } => {
            let nodes = nodes.into_iter().map(|(id, peer)| NewNode { id, peer }).collect();
            ClusterChange::AddNodes { nodes, replicas_per_shard }
        }
        node::ClusterChange::Remove { node } | node::ClusterChange::Substitute { old: node, .. } => {
            ClusterChange::RemoveNode { node }
        }
        node::ClusterChange::Abort => ClusterChange::Abort,
        node::ClusterChange::Rejoin { node } | node::ClusterChange::Heal { cure: Cure::Rejoin, node } => {
            ClusterChange::Rejoin { node }
        }
        node::ClusterChange::Heal { cure: Cure::Evacuate, node } => ClusterChange::Evacuate { node },
        node::ClusterChange::Heal { cure: Cure::Readmit, node } => ClusterChange::Readmit { node },
        node::ClusterChange::SetAddress { node: id, address: peer } => {
            ClusterChange::SetAddress { node: NewNode { id, peer } }
        }
        node::ClusterChange::Rebalance { replica_count: replicas_per_shard } => {
            ClusterChange::Rebalance { replicas_per_shard }
        }
    };

    let moves = progress.moves.into_iter().map(shard_move_status).collect();
    let status = ClusterChangeStatus::new(change, progress.is_done, moves, progress.wait_reason);
    ClusterChangeStatus { started: Some(progress.is_started), warnings: Some(progress.warnings), ..status }
}

fn shard_move_status(shard_move: node::ShardMove) -> ShardMove {
    let node::ShardMove { shard, old_voters, new_voters, stage } = shard_move;
    let (stage, behind, reason) = match stage {
        ReplicaChangeStage::Done => (MoveStage::Done, None, None),
        ReplicaChangeStage::Adding => (MoveStage::Adding, None, None),
        ReplicaChangeStage::CatchingUp(behind) => (MoveStage::CatchingUp, behind, None),
        ReplicaChangeStage::TransferringLeadership => (MoveStage::HandingOver, None, None),
        ReplicaChangeStage::Swapping => (MoveStage::Swapping, None, None),
        ReplicaChangeStage::Waiting(reason) | ReplicaChangeStage::Refused(reason) => {
            (MoveStage::Waiting, None, Some(reason))
        }
    };
    ShardMove {
        shard: shard.0,
        from: Vec::from_iter(old_voters),
        to: Vec::from_iter(new_voters),
        stage: stage.into(),
        behind,
        reason,
    }
}

/// Builds a shard's status from its members and their reports.
fn shard_status(
    shard: ShardId,
    members: &Members,
    reports: &[ReplicaReport],
    doubts: &[ReplicaInDoubt],
) -> ShardStatus {
    let doubts = Vec::from_iter(doubts.iter().filter(|doubt| doubt.shard == shard).cloned());
    let doubt_of = |node| doubts.iter().find(|doubt| doubt.node == node);

    let max_log_index = reports.iter().map(|report| report.last_log_index).max().unwrap_or(0);
    // The replica with the highest term has the most recent view of the leader.
    let highest_term_report = reports.iter().max_by_key(|report| (report.term, report.leader));
    let leader = highest_term_report.and_then(|report| report.leader);

    // A replica that waits for absent voters follows no leader, so it adds nothing to a quorum.
    let mut active: BTreeSet<u64> = reports.iter().map(|report| report.node).collect();
    active.retain(|&node| doubt_of(node).is_none_or(|doubt| doubt.awaited_voters.is_empty()));
    let has_quorum = members.is_quorum(&active);
    let leader = leader.filter(|leader| has_quorum && active.contains(leader));
    // The running replicas can look like a quorum and still be unable to elect one, if their membership is outdated.
    let is_led = reports.iter().any(|report| Some(report.node) == leader && report.leader == leader);

    ShardStatus {
        id: shard.0,
        leader,
        awaited_voters: if is_led { Vec::new() } else { awaited_voters(&doubts) },
        log_time_offset_millis: None,
        term: highest_term_report.map_or(0, |report| report.term),
        members: members
            .nodes()
            .map(|node| MemberStatus { node, role: member_role(members, node).into() })
            .collect(),
        replicas: reports
            .iter()
            .map(|report| ReplicaStatus {
                node: report.node,
                last_log_index: report.last_log_index,
                applied_index: report.applied_index,
                lag: max_log_index.saturating_sub(report.applied_index),
                snapshot_index: report.snapshot_index,
                in_doubt: doubt_of(report.node).is_some(),
            })
            .collect(),
    }
}

pub(super) fn awaited_voters(doubts: &[ReplicaInDoubt]) -> Vec<u64> {
    let voters: BTreeSet<u64> = doubts.iter().flat_map(|doubt| &doubt.awaited_voters).copied().collect();
    Vec::from_iter(voters)
}

fn member_role(members: &Members, node: u64) -> MemberRole {
    let target_voters = members.target_voters();
    match (members.is_voter(node), target_voters.contains(&node)) {
        (false, _) => MemberRole::Learner,
        (true, false) => MemberRole::Leaving,
        (true, true) if members.voter_sets.iter().all(|set| set.contains(&node)) => MemberRole::Voter,
        (true, true) => MemberRole::Joining,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[&[u64]]) -> Members {
        let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let addresses = voters.iter().flatten().map(|&node| (node, String::new())).collect();
        Members { log_index: Some(1), voter_sets: voters, addresses }
    }

    #[test]
    fn roles_reflect_joint_consensus() {
        let mut changing = members(&[&[1, 2, 3], &[1, 3, 4]]);
        changing.addresses.insert(5, String::new());
        let roles = changing.nodes().map(|node| member_role(&changing, node)).collect::<Vec<_>>();
        use MemberRole::{Joining, Learner, Leaving, Voter};
        assert_eq!(roles, [Voter, Leaving, Voter, Joining, Learner]);
    }

    fn report(node: u64, term: u64, leader: u64) -> ReplicaReport {
        ReplicaReport {
            node,
            pid: 1,
            leader: Some(leader),
            term,
            last_log_index: 9,
            applied_index: 9 - node,
            snapshot_index: 0,
            audit: None,
        }
    }

    fn leader(reports: &[ReplicaReport]) -> Option<u64> {
        shard_status(ShardId(0), &members(&[&[1, 2, 3]]), reports, &[]).leader
    }

    #[test]
    fn leader_comes_from_highest_term() {
        assert_eq!(leader(&[report(1, 4, 1), report(2, 5, 2), report(3, 5, 2)]), Some(2));
    }

    #[test]
    fn leader_is_hidden_if_unreachable_or_without_quorum() {
        assert_eq!(leader(&[report(1, 4, 1)]), None);
        assert_eq!(leader(&[report(1, 4, 2), report(3, 4, 2)]), None);
        assert_eq!(leader(&[]), None);
    }

    #[test]
    fn replica_that_waits_for_a_voter_confirms_no_leader() {
        let doubt = ReplicaInDoubt {
            shard: ShardId(0),
            node: 2,
            awaited_voters: [3].into(),
            is_loss_accepted: false,
        };
        let reports = [report(1, 4, 1), report(2, 4, 1)];

        let status = shard_status(ShardId(0), &members(&[&[1, 2, 3]]), &reports, &[doubt]);
        assert_eq!((status.leader, status.awaited_voters), (None, vec![3]));
        assert_eq!(Vec::from_iter(status.replicas.iter().map(|replica| replica.in_doubt)), [false, true]);
    }

    #[test]
    fn lag_is_relative_to_longest_log() {
        let status =
            shard_status(ShardId(0), &members(&[&[1, 2, 3]]), &[report(1, 4, 1), report(2, 4, 1)], &[]);
        assert_eq!(status.replicas.iter().map(|replica| replica.lag).collect::<Vec<_>>(), [1, 2]);
    }
}
