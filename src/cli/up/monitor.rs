//! Prints how the cluster of `up` reacts to faults: each change of leader, and the time to recover.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::{Duration, Instant, SystemTime};

use crate::cluster_watch::{Change, ChangeFinder, ClusterWatch, NewLeader, Observation, check_healthy};
use crate::output;

#[derive(Default)]
pub(super) struct Monitor {
    /// The node that failed last, and when, until an undo. The nodes share this machine's clock.
    last_fault: Cell<Option<(u64, SystemTime)>>,
    /// When a fault was last undone, until the cluster is healthy.
    undone_at: Cell<Option<Instant>>,
}

impl Monitor {
    /// Records that `node` fails now.
    pub(super) fn expect_failover(&self, node: u64) {
        self.last_fault.set(Some((node, SystemTime::now())));
        self.undone_at.set(None);
    }

    /// Records that a fault is undone now.
    pub(super) fn expect_healing(&self) {
        self.last_fault.set(None);
        self.undone_at.set(Some(Instant::now()));
    }

    pub(super) async fn run(&self, mut watch: ClusterWatch) -> Infallible {
        let mut finder = ChangeFinder::default();
        let mut healing_obstacle = None;
        loop {
            let observation = watch.next().await;
            for change in finder.changes_in(&observation.status) {
                match change {
                    Change::NodeDown(_) | Change::NodeBack(_) => {}
                    Change::NoLeader { shard } => {
                        output::print_note(format_args!("shard {shard} has no leader"))
                    }
                    Change::NewLeader(leader) => output::print_note(self.describe(&leader)),
                }
            }

            let obstacle = observation.status.nodes.iter().find_map(|node| {
                Some(format!("node {} cannot be healed yet: {}", node.id, node.cannot_heal.as_ref()?))
            });
            if let Some(obstacle) = obstacle.as_ref().filter(|_| healing_obstacle.is_none()) {
                output::print_note(obstacle);
            }
            healing_obstacle = obstacle;
            self.report_healing(&observation);
        }
    }

    fn describe(&self, leader: &NewLeader) -> String {
        let mut line = format!("shard {} is led by node {}", leader.shard, leader.node);
        if let Some(cause) = &leader.cause {
            line += &format!(": {cause}");
        }

        if let Some((node, failed_at)) = self.last_fault.get()
            && leader.predecessor == Some(node)
            && let Some(Ok(delay)) = leader.elected_at.map(|elected_at| elected_at.duration_since(failed_at))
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

pub fn describe_healed(node_count: usize, duration: Duration) -> String {
    let nodes =
        if node_count == 1 { "the node is".to_owned() } else { format!("all {node_count} nodes are") };
    format!("{nodes} healthy after {:.1} s", duration.as_secs_f64())
}
