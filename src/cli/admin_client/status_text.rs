//! The text of `flashsale cluster status`: its tables and warnings.

use std::collections::{BTreeMap, BTreeSet};

use api_model::{
    ClusterChangeStatus, ClusterChangeType, ClusterStatus, MemberRole, MemberStatus, NodeRole, NodeStatus,
    ReplicaStatus, RoundTrip, RulesStatus, SHARED_ADDRESS_REMEDY, SaleShard, ShardStatus,
};
use config::NO_FAILOVER_WARNING;

use super::table::Table;
use super::{accept_loss, advance_time, cluster_change, status_history};

/// `--json` has more.
const SALES_MAX: usize = 20;
const SINGLE_REPLICA_WARNING: &str = "each shard has one replica, so there is no failover; with three storage nodes, \
     run `flashsale cluster rebalance --replicas 3`";

pub(super) fn has_reachable_quorum(shard: &ShardStatus) -> bool {
    has_quorum_of(shard, |_| true)
}

/// Returns whether most voters are reachable and have a replica that `counts`.
fn has_quorum_of(shard: &ShardStatus, counts: impl Fn(&ReplicaStatus) -> bool) -> bool {
    let voters = || shard.members.iter().filter(|member| member.role != MemberRole::Learner);
    let is_counted = |member: &&MemberStatus| {
        shard.replicas.iter().any(|replica| replica.node == member.node && counts(replica))
    };
    voters().filter(is_counted).count() * 2 > voters().count()
}

pub(super) fn format_status(cluster: ClusterStatus) -> String {
    let mut node_table =
        Table::new(["node", "", "http", "peer", "role", "zone", "replicas", "leads", "round trip"]);
    for node in &cluster.nodes {
        let reachable = if node.reachable { "reachable" } else { "not reachable" };
        let role = if node.role.is_empty() { "storage" } else { &node.role };
        let zone = node.zone.as_deref().unwrap_or("-");
        let members = cluster.shards.iter().flat_map(|shard| &shard.members);
        let replica_count = members.filter(|member| member.node == node.id).count();
        let led_shard_count = cluster.shards.iter().filter(|shard| shard.leader == Some(node.id)).count();
        node_table.push_row([
            &node.id,
            &reachable,
            &node.http,
            &node.peer,
            &role,
            &zone,
            &replica_count,
            &led_shard_count,
            &longest_round_trip(node).map_or("-".to_owned(), |trip| format_micros(trip.micros)),
        ]);
    }

    let mut shard_table = Table::new(["shard", "members", "leader", "term", "applied by node"]);
    for shard in &cluster.shards {
        shard_table.push_row([
            &shard.id,
            &format_members(shard),
            &format_leader(shard),
            &shard.term,
            &format_replicas(shard),
        ]);
    }

    let heading = format!("cluster {}, as seen by node {}", cluster.name, cluster.answered_by);
    let mut sections = vec![heading, node_table.render(), shard_table.render()];
    sections.extend(cluster.rules.as_ref().map(format_rules));
    if cluster.test_mode {
        sections.push(
            "payments are in test mode: test cards buy real stock, and real cards are declined (docs/sell/go-live.md)"
                .to_owned(),
        );
    }
    sections.extend(format_sales(&cluster));
    sections.extend(status_history::format_leader_changes(&cluster));
    sections.extend(status_history::format_node_times(&cluster));

    if let Some(change) = &cluster.change {
        let description = cluster_change::describe_change(change);
        let progress = cluster_change::format_progress(change);
        sections.push(format!("in progress: {description}\n{progress}"));
        sections.extend(cluster_change::change_warnings(change));
    } else if let Some(&[old, new]) = cluster.unfinished_replacement.as_deref() {
        sections.push(format!(
            "in progress: replace node {old} with node {new}; if `flashsale cluster replace` is not running, run it \
             again, or end it with `flashsale cluster abort`"
        ));
    }

    if cluster.paused {
        sections.push(format!(
            "warning: sales and payments are paused after a restore; {} (docs/operate/recovery.md#review-and-resume)",
            steps_to_resume(cluster.payment_provider != Some(false))
        ));
        let selling = cluster.shards.iter().filter(|shard| shard.leader.is_some());
        let selling = selling.filter(|shard| !cluster.paused_shards.contains(&shard.id));
        let ids = Vec::from_iter(selling.map(|shard| shard.id.to_string())).join(", ");
        sections.extend((!ids.is_empty()).then(|| {
            format!(
                "warning: these shards are not paused, and sell: {ids}; a node was restored with other options, or \
                 `cluster resume` was interrupted"
            )
        }));
    }

    sections.extend(accept_loss::describe_wait(&cluster).map(|wait| format!("warning: {wait}")));
    sections.extend(advance_time::status_warnings(&cluster));
    sections.extend(cluster.rules.as_ref().and_then(outdated_nodes_warning));
    sections.extend(isolation_warning(&cluster));
    sections.extend(memory_warning(&cluster));
    sections.extend(cluster.nodes.iter().filter_map(shared_address_warning));
    sections.extend(cluster_warnings(&cluster));
    sections.extend(cluster.nodes.iter().flat_map(|node| health_warnings(node, &cluster)));
    sections.join("\n\n")
}

fn format_rules(RulesStatus { active, newest, held_back_by, .. }: &RulesStatus) -> String {
    if held_back_by.is_empty() {
        return format!("rules version {active} is active");
    }

    format!(
        "rules version {active} is active, and version {newest} waits for {}; start each with the newer release, or \
         remove it (docs/operate/upgrade.md#nodes-that-hold-back-the-rules)",
        accept_loss::list("node", held_back_by)
    )
}

fn outdated_nodes_warning(rules: &RulesStatus) -> Option<String> {
    (!rules.outdated_nodes.is_empty()).then(|| {
        format!(
            "warning: the active rules are too new for {}; send no clients there, and install the newer release",
            accept_loss::list("node", &rules.outdated_nodes)
        )
    })
}

fn format_sales(cluster: &ClusterStatus) -> Option<String> {
    let listed = &cluster.sales[..cluster.sales.len().min(SALES_MAX)];
    let mut table = Table::new(["sale", "status", "shard", "leader", "title"]);
    for sale in listed {
        let join = |cell: fn(&SaleShard) -> String| Vec::from_iter(sale.shards.iter().map(cell)).join(", ");
        table.push_row([
            &sale.group,
            &sale.status,
            &join(|shard| shard.id.to_string()),
            &join(|shard| shard.leader.map_or("none".to_owned(), |leader| leader.to_string())),
            sale.title.as_ref().unwrap_or(&sale.name),
        ]);
    }

    let hint = match cluster.sale_count.saturating_sub(listed.len()) {
        0 => String::new(),
        count => format!("\nand {count} more; `flashsale product show` names the shard of any product"),
    };
    (!listed.is_empty()).then(|| table.render() + &hint)
}

/// Without a payment provider, there is nothing to reconcile the orders with.
pub(crate) fn steps_to_resume(has_payment_provider: bool) -> String {
    let reconcile = if has_payment_provider { "run `flashsale reconcile`, " } else { "" };
    format!("{reconcile}correct the stock, then run `flashsale cluster resume`")
}

/// A node that is cut off sees the same as the last node that runs.
fn isolation_warning(cluster: &ClusterStatus) -> Option<String> {
    let id = cluster.answered_by;
    let lacks_quorum = cluster.shards.iter().any(|shard| !has_reachable_quorum(shard));
    let unreachable_count = cluster.nodes.iter().filter(|node| !node.reachable).count();

    (lacks_quorum && unreachable_count * 2 > cluster.nodes.len()).then(|| {
        format!(
            "warning: node {id} cannot reach most nodes; if they run, node {id} is cut off and they may still sell, so \
             ask one of them with --url"
        )
    })
}

/// Names the shards that could sell if their nodes had more memory.
fn memory_warning(cluster: &ClusterStatus) -> Option<String> {
    let is_short = |id| cluster.nodes.iter().any(|node| node.id == id && node.short_of_memory);
    let refusing = cluster.shards.iter().filter(|shard| {
        has_reachable_quorum(shard) && !has_quorum_of(shard, |replica| !is_short(replica.node))
    });
    let ids = Vec::from_iter(refusing.map(|shard| u64::from(shard.id)));

    (!ids.is_empty()).then(|| {
        format!(
            "warning: new holds are refused on {}, because no quorum has enough memory; see \
             docs/operate/archive.md#memory",
            accept_loss::list("shard", &ids)
        )
    })
}

fn shared_address_warning(node: &NodeStatus) -> Option<String> {
    Some(format!("warning: on node {}, {}; {SHARED_ADDRESS_REMEDY}", node.id, node.shared_address.as_ref()?))
}

fn longest_round_trip(node: &NodeStatus) -> Option<&RoundTrip> {
    node.round_trips.iter().flatten().max_by_key(|trip| trip.micros)
}

fn format_micros(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

/// Returns a warning for each problem with the disk, the memory and the links of `node`.
fn health_warnings(node: &NodeStatus, cluster: &ClusterStatus) -> Vec<String> {
    let id = node.id;
    let mut lines = Vec::new();
    if let Some(problem) = &node.degraded {
        lines.push(format!(
            "warning: node {id} is degraded: {problem}; see docs/operate/alerts.md#degraded-node"
        ));
    }

    if node.links_on_probation {
        lines.push(format!(
            "warning: the links of node {id} are on probation, because several have stalled; see \
             docs/operate/alerts.md#unreliable-links"
        ));
    }

    if let Some((trip, limit)) = longest_round_trip(node).zip(cluster.round_trip_limit_micros)
        && trip.micros > limit / 2
    {
        lines.push(format!(
            "warning: the round trip from node {id} to node {} takes {}, which slows requests; above {}, leaders can \
             be unstable; check the network, or see docs/operate/scaling.md#run-in-several-regions",
            trip.node,
            format_micros(trip.micros),
            format_micros(limit)
        ));
    }

    let Some(trips) = &node.round_trips else { return lines };
    for other in cluster.nodes.iter().filter(|other| other.reachable && other.id != id) {
        if trips.iter().all(|trip| trip.node != other.id) {
            lines.push(format!(
                "warning: node {id} is not connected to node {}; check the network between them",
                other.id
            ));
        }
    }
    lines
}

/// Returns a warning for each unreachable node, and for each problem with how replicas are spread over the
/// nodes.
pub(super) fn cluster_warnings(cluster: &ClusterStatus) -> Vec<String> {
    let unreachable = cluster.nodes.iter().filter(|node| !node.reachable);
    let has_quorum =
        cluster.shards.iter().all(|shard| has_reachable_quorum(shard) && shard.awaited_voters.is_empty());
    let describe = |node: &NodeStatus| {
        let reaches = |other: &&NodeStatus| {
            other.id != cluster.answered_by
                && other.round_trips.iter().flatten().any(|trip| trip.node == node.id)
        };
        match cluster.nodes.iter().find(reaches).filter(|_| node.recorded_peer.is_none()) {
            Some(other) => format!(
                "warning: node {} cannot reach node {} at {}, but node {} is connected to it; check the network between them",
                cluster.answered_by, node.id, node.peer, other.id
            ),
            None => healing_warning(node, cluster)
                .filter(|_| has_quorum || node.evacuated)
                .unwrap_or_else(|| unreachable_warning(cluster.answered_by, node, has_quorum)),
        }
    };

    let mut lines = Vec::from_iter(unreachable.map(describe));
    lines.extend(
        cluster.nodes.iter().filter(|node| node.reachable).filter_map(|node| healing_warning(node, cluster)),
    );
    if cluster.nodes.len() == 1 {
        lines.push(format!("warning: {NO_FAILOVER_WARNING}"));
    } else if cluster.shards.iter().any(|shard| shard.members.len() == 1) && cluster.change.is_none() {
        lines.push(format!("warning: {SINGLE_REPLICA_WARNING}"));
    }
    if cluster.change.is_none() {
        lines.extend(cluster.nodes.iter().filter_map(|node| gateway_warning(node, &cluster.shards)));
        lines.extend(zone_warning(cluster));
    }
    lines
}

/// Says what the cluster does about a node that has lost its data or is absent, or why it does nothing.
fn healing_warning(node: &NodeStatus, cluster: &ClusterStatus) -> Option<String> {
    let id = node.id;
    let is_rejoining =
        |change: &ClusterChangeStatus| change.kind == ClusterChangeType::Rejoin && change.node == Some(id);

    let text = match &node.cannot_heal {
        Some(reason) => format!("the cluster cannot heal node {id}: {reason}"),
        None if node.evacuated && !node.reachable => format!(
            "node {id} is evacuated, because it was unreachable for `cluster.auto_heal_after`; \
             it gets replicas again when it returns; \
             if it is permanently lost, run `flashsale cluster remove-node {id}`"
        ),
        None if node.evacuated && !cluster.auto_heal => {
            format!(
                "node {id} is back from its evacuation; give it replicas with `flashsale cluster rebalance`"
            )
        }
        None if !node.reachable && cluster.change.as_ref().is_some_and(is_rejoining) => {
            format!("node {id} is rejoining, and serves no requests yet; start it if it is not running")
        }
        None => return None,
    };
    Some(format!("warning: {text}"))
}

fn gateway_warning(node: &NodeStatus, shards: &[ShardStatus]) -> Option<String> {
    let holds_replicas = shards.iter().flat_map(|shard| &shard.members).any(|member| member.node == node.id);
    (holds_replicas && node.role == NodeRole::Gateway).then(|| {
        format!(
            "warning: node {} is a gateway, but still holds replicas; run `flashsale cluster rebalance` to move \
             them, or restart it with the role \"storage\"",
            node.id
        )
    })
}

/// Warns if the storage nodes span several zones, but the loss of a single zone would stop a replicated
/// shard.
fn zone_warning(cluster: &ClusterStatus) -> Option<String> {
    let storage_nodes = cluster.nodes.iter().filter(|node| node.role != NodeRole::Gateway);
    let zone_of: BTreeMap<u64, &str> =
        storage_nodes.filter_map(|node| Some((node.id, node.zone.as_deref()?))).collect();
    let zones: BTreeSet<&str> = zone_of.values().copied().collect();
    if zones.len() < 2 {
        return None;
    }

    let is_replicated_and_stable = |shard: &&ShardStatus| {
        shard.members.len() > 1 && shard.members.iter().all(|member| member.role == MemberRole::Voter)
    };
    let (shard, zone) = cluster.shards.iter().filter(is_replicated_and_stable).find_map(|shard| {
        let has_majority = |zone: &&str| {
            let in_zone =
                shard.members.iter().filter(|member| zone_of.get(&member.node).copied() == Some(*zone));
            in_zone.count() * 2 > shard.members.len()
        };
        Some((shard.id, zones.iter().copied().find(has_majority)?))
    })?;

    Some(format!(
        "warning: zone {zone} holds a majority of the replicas of shard {shard}, so its loss would stop that shard; \
         spread the storage nodes evenly over at least three zones, then run `flashsale cluster rebalance`"
    ))
}

fn unreachable_warning(
    observer: u64,
    NodeStatus { id, peer, recorded_peer, role, .. }: &NodeStatus,
    has_quorum: bool,
) -> String {
    let remedy = match recorded_peer {
        Some(recorded) => format!(
            "start it if it is down; if it runs, that address may be wrong, because it is from node {observer}'s \
             configuration and the cluster has recorded {recorded}; then correct the configuration and restart node \
             {observer} or, if node {id} has moved, run `flashsale cluster set-address`"
        ),
        None if *role == NodeRole::Gateway => {
            "it is still a member, so start it; if it has moved, run `flashsale cluster set-address`; if it is \
             permanently lost, remove it"
                .to_owned()
        }
        None if !has_quorum => {
            "a shard has no quorum, so start it; if a quorum is permanently lost, follow \
             docs/operate/recovery.md#lost-quorum"
                .to_owned()
        }
        None => {
            "it is still a member, so start it; if it has moved, run `flashsale cluster set-address`; if it is \
             permanently lost, or `cluster accept-loss` went on without it, do not start it, but give its place to a \
             spare with `flashsale cluster replace`; if only its data is lost, run `flashsale cluster rejoin`"
                .to_owned()
        }
    };
    format!("warning: node {observer} cannot reach node {id} at {peer}: {remedy}")
}

/// Formats a shard's members, with the role of each member that is not a plain voter.
fn format_members(shard: &ShardStatus) -> String {
    let member = |MemberStatus { node, role }: &MemberStatus| match role.known() {
        Some(MemberRole::Voter) => node.to_string(),
        _ => format!("{node} ({role})"),
    };
    shard.members.iter().map(member).collect::<Vec<_>>().join(", ")
}

/// Formats a shard's leader, or the reason why it has none.
fn format_leader(shard: &ShardStatus) -> String {
    match shard.leader {
        Some(leader) => leader.to_string(),
        None if !has_reachable_quorum(shard) => "no quorum".to_owned(),
        None if !shard.awaited_voters.is_empty() => "waits for a voter".to_owned(),
        None => "none".to_owned(),
    }
}

fn format_replicas(shard: &ShardStatus) -> String {
    let replica = |replica: &ReplicaStatus| match replica.lag {
        _ if replica.in_doubt => format!("{}: {} (in doubt)", replica.node, replica.applied_index),
        0 => format!("{}: {}", replica.node, replica.applied_index),
        lag => format!("{}: {} ({lag} behind)", replica.node, replica.applied_index),
    };
    shard.replicas.iter().map(replica).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(leader: Option<u64>, lags: &[u64]) -> ShardStatus {
        let replica = |(node, &lag)| ReplicaStatus {
            node,
            applied_index: 40 - lag,
            lag,
            last_log_index: 40,
            snapshot_index: 0,
            in_doubt: false,
        };
        let replicas = (1..).zip(lags).map(replica).collect();
        let members = (1..4).map(|node| member(node, "voter")).collect();
        ShardStatus {
            id: 0,
            leader,
            term: 3,
            members,
            replicas,
            awaited_voters: Vec::new(),
            log_time_offset_millis: None,
        }
    }

    fn member(node: u64, role: &str) -> MemberStatus {
        MemberStatus { node, role: serde_json::from_value(role.into()).expect("a word") }
    }

    #[test]
    fn leaderless_shard_shows_reason() {
        assert_eq!(format_leader(&shard(Some(2), &[0, 0])), "2");
        assert_eq!(format_leader(&shard(None, &[0, 0])), "none");
        assert_eq!(format_leader(&shard(None, &[0])), "no quorum");
    }

    #[test]
    fn unreachable_node_shows_an_overridden_address() {
        let node = serde_json::json!({ "id": 4, "http": "", "peer": "d:1", "recorded_peer": "d:2", "reachable": false });
        let warning = unreachable_warning(5, &serde_json::from_value(node).expect("a valid node"), true);
        assert!(warning.contains("node 4 at d:1") && warning.contains("has recorded d:2"), "{warning}");
    }

    #[test]
    fn status_names_selling_shards_a_stuck_replacement_and_the_way_out_of_a_lost_quorum() {
        let status = serde_json::json!({
            "name": "shop", "answered_by": 1, "paused": true, "paused_shards": [0], "unfinished_replacement": [3, 4],
            "nodes": [{ "id": 3, "http": "", "peer": "c:1", "reachable": false }], "shards": [],
        });
        let shards = [shard(Some(1), &[0, 0]), shard(Some(1), &[0, 0]), shard(None, &[0])];
        let shards = (0..).zip(shards).map(|(id, shard)| ShardStatus { id, ..shard }).collect();
        let text = format_status(ClusterStatus {
            shards,
            ..serde_json::from_value(status).expect("a valid status")
        });
        for expected in ["not paused, and sell: 1;", "replace node 3 with node 4", "recovery.md#lost-quorum"]
        {
            assert!(text.contains(expected), "{text}");
        }
    }

    /// Formats the status of three nodes with one shard. `fields` are added to each node that has a replica.
    fn format_with_nodes(fields: &[serde_json::Value]) -> String {
        let node = |id: usize| {
            let mut node = fields.get(id - 1).cloned().unwrap_or(serde_json::json!({}));
            node["id"] = id.into();
            node["http"] = "".into();
            node["peer"] = "".into();
            node["reachable"] = (id <= fields.len()).into();
            node
        };
        let nodes = [node(1), node(2), node(3)];
        let status = serde_json::json!({ "name": "shop", "answered_by": 1, "nodes": nodes, "shards": [] });

        format_status(ClusterStatus {
            shards: vec![shard(None, &vec![0; fields.len()])],
            ..serde_json::from_value(status).expect("a valid status")
        })
    }

    #[test]
    fn status_says_when_no_quorum_has_memory() {
        let healthy = || serde_json::json!({});
        let short = || serde_json::json!({ "short_of_memory": true });
        let warning = "new holds are refused on shard 0";

        assert!(!format_with_nodes(&[healthy(), healthy(), short()]).contains(warning));
        assert!(format_with_nodes(&[healthy(), short(), short()]).contains(warning));
        assert!(format_with_nodes(&[healthy(), short()]).contains(warning), "node 3 is down");
    }

    #[test]
    fn status_names_probation_and_a_node_that_may_be_cut_off() {
        let on_probation = || serde_json::json!({ "links_on_probation": true });

        let alone = format_with_nodes(&[on_probation()]);
        assert!(alone.contains("the links of node 1 are on probation"), "{alone}");
        assert!(alone.contains("node 1 is cut off"), "{alone}");
        assert!(!format_with_nodes(&[on_probation(), on_probation()]).contains("cut off"));
    }

    #[test]
    fn warns_of_zone_majority_and_gateway_with_replicas() {
        let warnings_for = |zones: [&str; 3], role: &str| {
            let node = |(id, zone): (u64, &str)| NodeStatus {
                id,
                http: String::new(),
                peer: String::new(),
                recorded_peer: None,
                reachable: true,
                role: serde_json::from_value(if id == 3 { role } else { "storage" }.into()).expect("a word"),
                pid: None,
                zone: Some(zone.to_owned()),
                degraded: None,
                short_of_memory: false,
                links_on_probation: false,
                evacuated: false,
                cannot_heal: None,
                shared_address: None,
                round_trips: None,
                console_url: None,
                unreachable_since: None,
                degraded_since: None,
            };
            let nodes = (1..).zip(zones).map(node).collect();
            let shards = vec![shard(Some(1), &[0, 0, 0])];
            cluster_warnings(&ClusterStatus {
                replicas: 3,
                round_trip_limit_micros: None,
                open_buyers_exposed: false,
                scheduled_backups: false,
                auto_heal: false,
                payment_provider: None,
                test_mode: false,
                name: String::new(),
                answered_by: 1,
                paused: false,
                paused_shards: Vec::new(),
                unfinished_replacement: None,
                nodes,
                shards,
                change: None,
                sales: Vec::new(),
                sale_count: 0,
                leader_changes: Vec::new(),
                rules: None,
            })
            .concat()
        };
        assert_eq!(warnings_for(["a", "b", "c"], "storage"), "");
        assert_eq!(warnings_for(["a", "a", "a"], "storage"), "");
        assert!(warnings_for(["c", "b", "c"], "storage").contains("zone c holds a majority"));
        assert!(warnings_for(["a", "b", "c"], "gateway").contains("node 3 is a gateway, but still holds"));
    }

    #[test]
    fn non_voter_shows_role() {
        let mut shard = shard(Some(1), &[0, 0]);
        shard.members.push(member(4, "learner"));
        assert_eq!(format_members(&shard), "1, 2, 3, 4 (learner)");
    }

    #[test]
    fn lag_is_shown_only_when_nonzero() {
        assert_eq!(format_replicas(&shard(Some(1), &[0, 2])), "1: 40, 2: 38 (2 behind)");
    }
}
