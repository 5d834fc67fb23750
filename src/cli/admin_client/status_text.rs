//! The text of `flashsale cluster status`: its tables and problems.

pub(crate) use api_model::diagnosis::steps_to_resume;
use api_model::diagnosis::{format_micros, list};
use api_model::{
    BackupStatus, ClusterStatus, MemberRole, MemberStatus, NodeStatus, ReplicaStatus, RoundTrip, RulesStatus,
    SaleShard, ShardStatus,
};

use super::table::Table;
use super::{cluster_change, status_history};
use crate::output;

/// `--json` has more.
const SALES_MAX: usize = 20;

pub(super) fn format_status(cluster: ClusterStatus) -> String {
    let mut node_table =
        Table::new(["node", "", "http", "peer", "role", "zone", "replicas", "leads", "round trip"]);
    for node in &cluster.nodes {
        let reachable = match node.reachable {
            true => "reachable",
            false if node.waiting_to_rejoin => "waiting to rejoin",
            false => "not reachable",
        };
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

    let without_quorum = cluster.shards_without_quorum();
    let mut shard_table = Table::new(["shard", "members", "leader", "term", "applied by node"]);
    for shard in &cluster.shards {
        shard_table.push_row([
            &shard.id,
            &format_members(shard),
            &format_leader(shard, !without_quorum.contains(&shard.id)),
            &shard.term,
            &format_replicas(shard),
        ]);
    }

    let heading = format!("cluster {}, as seen by node {}", cluster.name, cluster.answered_by);
    let mut sections = vec![heading, node_table.render(), shard_table.render()];
    sections.extend(cluster.rules.as_ref().map(format_rules));
    sections.extend(cluster.backups.as_ref().and_then(format_last_backup));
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

    sections.extend(cluster.problems.iter().map(|problem| output::escape_for_terminal(&problem.to_string())));
    sections.join("\n\n")
}

fn format_last_backup(backups: &BackupStatus) -> Option<String> {
    Some(format!(
        "the last good backup is {}, from {}",
        backups.last_good.as_ref()?,
        backups.last_good_at.as_ref()?
    ))
}

fn format_rules(RulesStatus { active, newest, held_back_by, .. }: &RulesStatus) -> String {
    if held_back_by.is_empty() {
        return format!("rules version {active} is active");
    }

    format!(
        "rules version {active} is active, and version {newest} waits for {}; start each with the newer release, or \
         remove it (docs/operate/upgrade.md#nodes-that-hold-back-the-rules)",
        list("node", held_back_by)
    )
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

fn longest_round_trip(node: &NodeStatus) -> Option<&RoundTrip> {
    node.round_trips.iter().flatten().max_by_key(|trip| trip.micros)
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
fn format_leader(shard: &ShardStatus, has_quorum: bool) -> String {
    match shard.leader {
        Some(leader) => leader.to_string(),
        None if !has_quorum => "no quorum".to_owned(),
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
        assert_eq!(format_leader(&shard(Some(2), &[0, 0]), true), "2");
        assert_eq!(format_leader(&shard(None, &[0, 0]), true), "none");
        assert_eq!(format_leader(&shard(None, &[0]), false), "no quorum");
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
