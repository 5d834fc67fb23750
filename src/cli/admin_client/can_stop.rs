//! `flashsale cluster can-stop`: says whether stopping a node would cost a shard its quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_model::{ClusterProblem, ClusterStatus, ShardStatus};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::replace_node::parse_duration;
use super::{ConnectionArgs, Error, cluster, cluster_change};
use crate::output;

/// Time between two readings of the status. A replica has caught up if it applies in this time what the others had.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Exits with status 1 unless a node can be stopped now without costing any shard its quorum.
///
/// A voter counts towards that quorum if it runs, has caught up, and is neither degraded nor in doubt. The answer
/// reserves nothing, so stop one node at a time.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The id of the node. It may be down already.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    node: u32,
    /// Unless the node is down, also require that every other node runs or is evacuated, that all their replicas have caught up, and
    /// that no change is in progress.
    #[arg(long)]
    strict: bool,
    /// How long to wait until the node can be stopped: seconds, or a duration such as 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    within: Option<Duration>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { node, strict, within, connection }: Args) -> Result<(), Error> {
    let node = u64::from(node);
    let deadline = Instant::now() + within.unwrap_or_default();

    let mut shown = None;
    let mut problems = Vec::new();
    let obstacle = loop {
        let is_last = Instant::now() >= deadline;
        let obstacle = match read_twice(&connection).await {
            Ok((_, now)) if now.nodes.iter().all(|listed| listed.id != node) => {
                return Err(Error::Usage(format!(
                    "node {node} is not a member; `flashsale cluster status` lists the members"
                )));
            }
            Ok((earlier, now)) => {
                problems = now.problems.clone();
                find_obstacle(node, strict, &earlier, &now)
            }
            Err(error @ (Error::NoResponse { .. } | Error::Unavailable { .. })) if !is_last => {
                sleep(POLL_INTERVAL).await;
                Some(error.to_string())
            }
            Err(error) => return Err(error),
        };

        let Some(reason) = obstacle.as_ref().filter(|_| !is_last) else { break obstacle };
        if shown.replace(reason.clone()).as_ref() != Some(reason) {
            output::print_note(format!("waiting: {reason}"));
        }
    };

    if connection.json {
        output::print_line(
            json!({ "node": node, "can_stop": obstacle.is_none(), "reason": obstacle, "problems": problems })
                .to_string(),
        );
    } else {
        print_problems(&problems);
        if obstacle.is_none() {
            output::print_line(format!("node {node} can be stopped"));
        }
    }
    obstacle.map_or(Ok(()), |reason| Err(Error::CannotStop { node, reason }))
}

/// Only those that affect a quorum change the answer, so that nothing prevents the restart that repairs another.
fn print_problems(problems: &[ClusterProblem]) {
    for problem in problems.iter().filter(|problem| problem.needs_attention()) {
        output::print_note(output::escape_for_terminal(&problem.to_string()));
    }
}

async fn read_twice(connection: &ConnectionArgs) -> Result<(ClusterStatus, ClusterStatus), Error> {
    let (_, earlier) = cluster::fetch_healthiest_status(connection).await?;
    sleep(POLL_INTERVAL).await;
    let (_, now) = cluster::fetch_healthiest_status(connection).await?;
    Ok((earlier, now))
}

/// Returns why `node` must keep running, if so.
fn find_obstacle(node: u64, is_strict: bool, earlier: &ClusterStatus, now: &ClusterStatus) -> Option<String> {
    // Restarting a node that is down may be what the others are waiting for.
    let is_strict = is_strict && now.nodes.iter().any(|listed| listed.id == node && listed.reachable);
    if is_strict {
        if let Some(other) =
            now.nodes.iter().find(|other| other.id != node && !other.reachable && !other.evacuated)
        {
            return Some(format!("node {} {}", other.id, describe_absence(other.id, now)));
        }
        if let Some(change) = &now.change {
            return Some(format!("a change is in progress: {}", cluster_change::describe_change(change)));
        }
        if now.unfinished_replacement.is_some() {
            return Some("a replacement is in progress".to_owned());
        }
    }

    now.shards.iter().find_map(|shard| {
        let earlier_shard = earlier.shards.iter().find(|other| other.id == shard.id);
        let applied =
            earlier_shard.iter().flat_map(|shard| &shard.replicas).map(|replica| replica.applied_index);
        let applied_min = applied.max().unwrap_or(0);

        let problem_of = |voter| find_problem(voter, shard, now, applied_min);
        check_shard(node, is_strict, shard, problem_of)
    })
}

/// Returns why the replica on `voter` adds nothing to a quorum, if so.
fn find_problem(
    voter: u64,
    shard: &ShardStatus,
    cluster: &ClusterStatus,
    applied_min: u64,
) -> Option<String> {
    let degraded = cluster.node(voter).and_then(|node| node.degraded.as_ref());

    let problem = match (shard.replica(voter), degraded) {
        (None, _) => describe_absence(voter, cluster).to_owned(),
        (Some(replica), _) if replica.in_doubt => "is in doubt".to_owned(),
        (Some(replica), _) if replica.applied_index < applied_min => "is behind".to_owned(),
        (Some(_), Some(cause)) => format!("is degraded: {cause}"),
        (Some(_), None) => return None,
    };
    Some(format!("node {voter} {problem}"))
}

fn describe_absence(node: u64, cluster: &ClusterStatus) -> &'static str {
    let is_waiting = cluster.node(node).is_some_and(|node| node.waiting_to_rejoin);
    if is_waiting { "is not reachable while it waits to rejoin" } else { "is not reachable" }
}

fn check_shard(
    node: u64,
    is_strict: bool,
    shard: &ShardStatus,
    problem_of: impl Fn(u64) -> Option<String>,
) -> Option<String> {
    let id = shard.id;
    let mut others = BTreeSet::from_iter(shard.voter_sets().concat());
    if !others.remove(&node) && !is_strict {
        return None;
    }

    let problems =
        BTreeMap::from_iter(others.into_iter().filter_map(|voter| Some((voter, problem_of(voter)?))));
    let first_problem = problems.values().next();
    if !shard.is_quorum(|voter| voter != node && !problems.contains_key(&voter)) {
        let cause = first_problem.map_or("it has too few other voters", String::as_str);
        return Some(format!("shard {id} would have no quorum, because {cause}"));
    }
    if is_strict && let Some(problem) = first_problem {
        return Some(format!("in shard {id}, {problem}"));
    }
    shard.leader.is_none().then(|| format!("shard {id} has no leader"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a cluster with one shard. Each node has a role in it, and an applied index if it runs.
    fn status(nodes: &[(&str, Option<u64>)]) -> ClusterStatus {
        let nodes = || (1_u64..).zip(nodes);
        let listed = nodes().map(
            |(id, (_, applied))| json!({ "id": id, "http": "", "peer": "", "reachable": applied.is_some() }),
        );
        let members = nodes().map(|(id, (role, _))| json!({ "node": id, "role": role }));
        let replicas = nodes().filter_map(|(id, (_, applied))| {
            Some(json!({ "node": id, "applied_index": (*applied)?, "lag": 0 }))
        });

        let shard = json!({ "id": 0, "leader": 1, "term": 1, "members": Vec::from_iter(members), "replicas": Vec::from_iter(replicas) });
        let status = json!({ "name": "shop", "answered_by": 1, "nodes": Vec::from_iter(listed), "shards": [shard], "problems": [] });
        serde_json::from_value(status).expect("a valid status")
    }

    fn voters(applied: &[Option<u64>]) -> ClusterStatus {
        status(&Vec::from_iter(applied.iter().map(|&applied| ("voter", applied))))
    }

    fn obstacle(node: u64, is_strict: bool, status: &ClusterStatus) -> String {
        find_obstacle(node, is_strict, status, status).unwrap_or_default()
    }

    #[test]
    fn quorum_must_remain_without_the_node() {
        let one_down = voters(&[Some(9), Some(9), None]);
        assert_eq!(
            obstacle(1, false, &one_down),
            "shard 0 would have no quorum, because node 3 is not reachable"
        );
        assert_eq!(obstacle(3, true, &one_down), "", "stopping it again changes nothing");
        assert!(obstacle(1, false, &voters(&[Some(9)])).ends_with("too few other voters"));

        let mut in_doubt = voters(&[Some(9); 3]);
        assert_eq!(obstacle(1, true, &in_doubt), "");
        in_doubt.shards[0].replicas[1].in_doubt = true;
        assert!(obstacle(1, false, &in_doubt).ends_with("node 2 is in doubt"));
    }

    #[test]
    fn strict_check_refuses_although_a_quorum_remains() {
        for (last, expected) in [(None, "node 5 is not reachable"), (Some(8), "in shard 0, node 5 is behind")]
        {
            let status = voters(&[Some(9), Some(9), Some(9), Some(9), last]);
            assert_eq!([obstacle(1, false, &status), obstacle(1, true, &status)], ["", expected]);
        }
    }

    #[test]
    fn nodes_that_are_down_do_not_block_each_other() {
        let status = voters(&[Some(9), Some(9), Some(9), None, None]);
        assert_eq!([obstacle(4, true, &status), obstacle(5, true, &status)], ["", ""]);
    }

    #[test]
    fn evacuated_node_blocks_nobody() {
        let mut status = voters(&[Some(9), Some(9), Some(9), None]);
        status.shards[0].members.pop();
        assert_eq!(obstacle(1, true, &status), "node 4 is not reachable");

        status.nodes[3].evacuated = true;
        assert_eq!(obstacle(1, true, &status), "");
    }

    #[test]
    fn replica_that_follows_a_busy_leader_is_not_behind() {
        let earlier = voters(&[Some(100), Some(90), Some(90)]);
        assert_eq!(find_obstacle(1, true, &earlier, &voters(&[Some(200), Some(190), Some(190)])), None);
        assert!(find_obstacle(1, true, &earlier, &voters(&[Some(200), Some(190), Some(99)])).is_some());
    }

    #[test]
    fn learner_is_no_part_of_a_quorum_and_joint_consensus_needs_two() {
        let rejoining = status(&[("voter", Some(9)), ("voter", Some(9)), ("learner", Some(9))]);
        assert!(obstacle(1, false, &rejoining).contains("no quorum"));
        assert_eq!(obstacle(3, false, &rejoining), "");

        let joint =
            status(&[("voter", Some(9)), ("voter", Some(9)), ("leaving", None), ("joining", Some(9))]);
        assert!(obstacle(1, false, &joint).contains("node 3 is not reachable"));
    }
}
