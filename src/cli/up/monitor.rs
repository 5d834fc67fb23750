//! Prints how the cluster of `up` reacts to faults: each change of leader, and the time to recover.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::{Duration, Instant, SystemTime};

use api_model::{ClusterProblemCode, ClusterStatus};

use crate::cluster_watch::{Change, ChangeFinder, ClusterWatch, NewLeader, Observation, check_healthy};
use crate::output;

/// The times are those of this machine's clock, which the nodes share.
#[derive(Clone, Copy)]
struct FaultPeriod {
    node: u64,
    started_at: SystemTime,
    ended_at: Option<SystemTime>,
}

#[derive(Default)]
pub(super) struct Monitor {
    last_fault: Cell<Option<FaultPeriod>>,
    /// When a fault was last undone, until the cluster is healthy.
    undone_at: Cell<Option<Instant>>,
}

impl Monitor {
    /// Records that `node` fails now.
    pub(super) fn expect_failover(&self, node: u64) {
        self.last_fault.set(Some(FaultPeriod { node, started_at: SystemTime::now(), ended_at: None }));
        self.undone_at.set(None);
    }

    /// Records that a fault is undone now.
    pub(super) fn expect_healing(&self) {
        let end = |fault: FaultPeriod| FaultPeriod {
            ended_at: fault.ended_at.or(Some(SystemTime::now())),
            ..fault
        };
        self.last_fault.set(self.last_fault.get().map(end));
        self.undone_at.set(Some(Instant::now()));
    }

    pub(super) async fn run(&self, mut watch: ClusterWatch) -> Infallible {
        let mut finder = ChangeFinder::default();
        let mut known_troubles = BTreeSet::new();
        loop {
            let observation = watch.next().await;
            for change in finder.changes_in(&observation.status) {
                if let Change::NewLeader(leader) = change {
                    output::print_note(self.describe(&leader));
                }
            }

            let troubles = troubles_in(&observation.status);
            for (subject, detail) in troubles.iter().filter(|(subject, _)| !known_troubles.contains(subject))
            {
                output::print_note(format_args!("{subject}: {detail}"));
            }
            known_troubles = troubles.into_iter().map(|(subject, _)| subject).collect();
            self.report_healing(&observation);
        }
    }

    fn describe(&self, leader: &NewLeader) -> String {
        let mut line = format!("shard {} is led by node {}", leader.shard, leader.node);
        if let Some(cause) = &leader.cause {
            line += &format!(": {cause}");
        }

        if let Some(fault) = self.last_fault.get()
            && leader.predecessor == Some(fault.node)
            && let Some(elected_at) = leader.elected_at
            && fault.ended_at.is_none_or(|ended_at| elected_at <= ended_at)
            && let Ok(delay) = elected_at.duration_since(fault.started_at)
        {
            line += &format!("; recovered {} ms after the fault", delay.as_millis());
        }
        line
    }

    fn report_healing(&self, observation: &Observation) {
        let Some(undone_at) = self.undone_at.get().filter(|&at| at <= observation.asked_at) else { return };
        if check_healthy(&observation.status, None).is_ok() {
            self.undone_at.set(None);
            output::print_note(describe_healed(observation.status.nodes.len(), undone_at.elapsed()));
        }
    }
}

/// Returns what the cluster cannot get over by itself. The detail of a trouble can change while its subject stays.
fn troubles_in(status: &ClusterStatus) -> Vec<(String, String)> {
    let mut troubles = Vec::new();
    for problem in &status.problems {
        match problem.code.known() {
            // The problem's remedy is not for nodes that `up` owns.
            Some(ClusterProblemCode::NoQuorum) => troubles.extend(problem.shards.iter().map(|shard| {
                (format!("shard {shard} has no quorum"), "its sales wait until a node is back".to_owned())
            })),
            Some(ClusterProblemCode::CannotHeal) => troubles.extend(problem.nodes.iter().filter_map(|&id| {
                Some((format!("node {id} cannot be healed yet"), status.node(id)?.cannot_heal.clone()?))
            })),
            Some(ClusterProblemCode::NoMemory | ClusterProblemCode::BackupFailing) => {
                troubles.push((problem.code.to_string(), format!("{}; {}", problem.cause, problem.remedy)));
            }
            _ => {}
        }
    }
    troubles
}

pub fn describe_healed(node_count: usize, duration: Duration) -> String {
    let nodes =
        if node_count == 1 { "the node is".to_owned() } else { format!("all {node_count} nodes are") };
    format!("{nodes} healthy after {:.1} s", duration.as_secs_f64())
}
