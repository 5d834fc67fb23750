//! Follows a cluster's status in the background, for `up`, `demo` and `rehearse`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api_model::{ClusterStatus, LeaderChangeCause, MemberRole, ShardStatus};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{sleep, sleep_until, timeout};

use crate::admin_client::status_history::describe_cause;
use crate::admin_client::{ApiClient, ApiRequest};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const POLL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a poll waits for a better answer than a minority's. A node needs a second while one of its peers hangs.
const MAJORITY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The next node is asked too if one has not answered within this time.
const HEAD_START: Duration = Duration::from_millis(50);
/// Each node that is asked asks all the others, so a large cluster is not asked as a whole.
const ASKED_NODES_MAX: usize = 3;
/// A replica with a larger lag is still catching up. Under load, some entries are always in flight.
const HEALTHY_LAG_MAX: u64 = 100;

/// The status, as one node saw it between two moments.
#[derive(Clone, Debug)]
pub struct Observation {
    pub asked_at: Instant,
    pub answered_at: Instant,
    pub status: ClusterStatus,
}

/// A subscription to the status. The polls end once all clones are dropped.
#[derive(Clone, Debug)]
pub struct ClusterWatch(watch::Receiver<Option<Arc<Observation>>>);

impl ClusterWatch {
    /// `nodes` has a client for each node.
    pub fn start(nodes: Vec<ApiClient>) -> ClusterWatch {
        let (sender, receiver) = watch::channel(None);
        tokio::spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                () = publish_observations(&nodes, &sender) => {}
            }
        });
        ClusterWatch(receiver)
    }

    /// Waits for the next observation. There is none while no node answers.
    pub async fn next(&mut self) -> Arc<Observation> {
        self.0.changed().await.expect("the polls go on while there is a receiver");
        self.0.borrow_and_update().clone().expect("only the initial value is empty")
    }

    /// Waits for an observation that began after this call, and that `check` accepts. After `limit`, fails with the
    /// last reason that `check` gave.
    pub async fn wait_for<T>(
        &mut self,
        limit: Duration,
        check: impl Fn(&ClusterStatus) -> Result<T, String>,
    ) -> Result<T, String> {
        let called_at = Instant::now();
        let mut result = Err("no node answers".to_owned());
        while result.is_err() {
            let Ok(observation) = timeout(limit.saturating_sub(called_at.elapsed()), self.next()).await
            else {
                break;
            };
            if observation.asked_at >= called_at {
                result = check(&observation.status);
            }
        }
        result
    }
}

async fn publish_observations(nodes: &[ApiClient], sender: &watch::Sender<Option<Arc<Observation>>>) {
    let mut first = 0;
    loop {
        let asked_at = Instant::now();
        let status =
            best_status(nodes.iter().cycle().skip(first).take(nodes.len().min(ASKED_NODES_MAX))).await;
        if status.as_ref().is_none_or(|status| check_leaders(status).is_err()) {
            first = (first + ASKED_NODES_MAX) % nodes.len().max(1);
        }

        if let Some(status) = status {
            sender.send_replace(Some(Arc::new(Observation {
                asked_at,
                answered_at: Instant::now(),
                status,
            })));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the first status of a node that reaches a majority. A node that is cut off answers too, and reports all others as
/// down, so its status counts only if there is no better one.
async fn best_status(nodes: impl Iterator<Item = &ApiClient>) -> Option<ClusterStatus> {
    let ask = |(turn, node)| async move {
        sleep(HEAD_START * turn).await;
        fetch_status(node).await
    };
    let mut answers: FuturesUnordered<_> = (0..).zip(nodes).map(ask).collect();

    let majority_due_at = Instant::now() + MAJORITY_TIMEOUT;
    let mut minority_view = None;
    loop {
        let status = tokio::select! {
            answer = answers.next() => match answer {
                Some(Some(status)) => status,
                Some(None) => continue,
                None => return minority_view,
            },
            () = sleep_until(majority_due_at.into()), if minority_view.is_some() => return minority_view,
        };

        if status.nodes.iter().filter(|node| node.reachable).count() * 2 > status.nodes.len() {
            return Some(status);
        }
        minority_view = Some(status);
    }
}

async fn fetch_status(node: &ApiClient) -> Option<ClusterStatus> {
    timeout(POLL_TIMEOUT, node.call(ApiRequest::get("/v1/cluster"))).await.ok()?.ok()?.json().ok()
}

pub fn check_leaders(status: &ClusterStatus) -> Result<(), String> {
    match status.shards.iter().find(|shard| shard.leader.is_none()) {
        Some(shard) => Err(format!("shard {} has no leader", shard.id)),
        None => Ok(()),
    }
}

/// Checks that every node but `excepted_node` is reachable, and votes with a current replica in each of its shards.
pub fn check_healthy(status: &ClusterStatus, excepted_node: Option<u64>) -> Result<(), String> {
    for node in status.nodes.iter().filter(|node| Some(node.id) != excepted_node) {
        if let Some(reason) = &node.cannot_heal {
            return Err(format!("node {} cannot be healed: {reason}", node.id));
        }
        if !node.reachable {
            return Err(format!("node {} is unreachable", node.id));
        }
    }
    if let Some(change) = status.change.as_ref().filter(|change| !change.done) {
        return Err(format!("a change of the cluster ({}) is in progress", change.kind));
    }
    check_leaders(status)?;

    for shard in &status.shards {
        // A rejoin takes the node out of its shards for a while, and a node that has just started may not know of it. Such a
        // node can only guess the number of replicas, but that is never even.
        if shard.members.len() < usize::from(status.replicas) || shard.members.len().is_multiple_of(2) {
            return Err(format!("shard {} lacks a member", shard.id));
        }

        for member in shard.members.iter().filter(|member| Some(member.node) != excepted_node) {
            let replica = shard.replicas.iter().find(|replica| replica.node == member.node);
            let is_current =
                replica.is_some_and(|replica| !replica.in_doubt && replica.lag <= HEALTHY_LAG_MAX);
            if !is_current || member.role != MemberRole::Voter {
                return Err(format!("node {} is catching up in shard {}", member.node, shard.id));
            }
        }
    }
    Ok(())
}

/// A difference between a status and the earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    NodeDown(u64),
    NodeBack(u64),
    NoLeader { shard: u16 },
    NewLeader(NewLeader),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewLeader {
    pub shard: u16,
    pub node: u64,
    pub predecessor: Option<u64>,
    /// When the cluster says that it was elected, by the clock of a node.
    pub elected_at: Option<SystemTime>,
    /// A clause such as "node 2 exited", if the cluster knows the cause.
    pub cause: Option<String>,
}

/// Remembers what the statuses have said so far.
#[derive(Debug, Default)]
pub struct ChangeFinder {
    is_reachable_by_node: BTreeMap<u64, bool>,
    /// The term of each shard's leader, or `None` while it has no leader.
    term_by_shard: BTreeMap<u16, Option<u64>>,
}

impl ChangeFinder {
    /// The first status sets the leaders silently, and reports only what is wrong.
    pub fn changes_in(&mut self, status: &ClusterStatus) -> Vec<Change> {
        let mut changes = Vec::new();
        for node in &status.nodes {
            let was_reachable = self.is_reachable_by_node.insert(node.id, node.reachable).unwrap_or(true);
            match (was_reachable, node.reachable) {
                (true, false) => changes.push(Change::NodeDown(node.id)),
                (false, true) => changes.push(Change::NodeBack(node.id)),
                _ => {}
            }
        }

        for shard in &status.shards {
            let term = shard.leader.map(|_| shard.term);
            let known_term = self.term_by_shard.insert(shard.id, term);
            match shard.leader {
                _ if known_term == Some(term) => {}
                None => changes.push(Change::NoLeader { shard: shard.id }),
                Some(node) if known_term.is_some() => {
                    changes.push(Change::NewLeader(describe_new_leader(status, shard, node)));
                }
                Some(_) => {}
            }
        }
        changes
    }
}

fn describe_new_leader(status: &ClusterStatus, shard: &ShardStatus, node: u64) -> NewLeader {
    let record =
        status.leader_changes.iter().find(|change| change.shard == shard.id && change.term == shard.term);
    let cause = record.filter(|record| record.cause != LeaderChangeCause::Unknown).map(describe_cause);
    let elected_at = record.and_then(|record| api_model::parse_system_time(&record.at));
    NewLeader { shard: shard.id, node, predecessor: record.map(|record| record.from), elected_at, cause }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reachable_node_is_not_healthy_until_it_votes_again() {
        let check = |members: &[(u64, &str)]| {
            let nodes = [1, 2, 3].map(|id| json!({"id": id, "http": "", "peer": "", "reachable": true}));
            let replicas = [1, 2, 3].map(|node| json!({"node": node, "applied_index": 7, "lag": 0}));
            let members =
                Vec::from_iter(members.iter().map(|(node, role)| json!({"node": node, "role": role})));
            let status = json!({
                "name": "shop", "answered_by": 1, "problems": [], "replicas": 3, "nodes": nodes,
                "shards": [{"id": 0, "leader": 2, "term": 1, "members": members, "replicas": replicas}],
            });
            check_healthy(&serde_json::from_value(status).expect("a valid status"), None)
        };

        assert_eq!(check(&[(2, "voter"), (3, "voter")]), Err("shard 0 lacks a member".to_owned()));
        assert!(check(&[(1, "learner"), (2, "voter"), (3, "voter")]).is_err());
        assert_eq!(check(&[(1, "voter"), (2, "voter"), (3, "voter")]), Ok(()));
    }
}
