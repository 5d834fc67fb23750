//! The parts of `flashsale cluster status` that say what has happened, and when.

use api_model::{ClusterStatus, LeaderChange, LeaderChangeCause};

use super::table::Table;

/// `--json` has all of them.
const CHANGES_MAX: usize = 10;

pub(super) fn format_leader_changes(cluster: &ClusterStatus) -> Option<String> {
    let mut table = Table::new(["leader changed at", "shard", "from", "to", "cause"]);
    for change in cluster.leader_changes.iter().take(CHANGES_MAX) {
        table.push_row([&change.at, &change.shard, &change.from, &change.to, &describe_cause(change)]);
    }
    (!cluster.leader_changes.is_empty()).then(|| table.render())
}

pub(crate) fn describe_cause(change: &LeaderChange) -> String {
    let event = match change.cause.known() {
        Some(LeaderChangeCause::Exited) => "exited",
        Some(LeaderChangeCause::Silent) => "was silent",
        Some(LeaderChangeCause::Shutdown) => "handed over to shut down",
        Some(LeaderChangeCause::Balance) => "handed over to the preferred leader",
        Some(LeaderChangeCause::Disk) => "handed over because of its disk",
        Some(LeaderChangeCause::Memory) => "handed over because it was short of memory",
        Some(LeaderChangeCause::Links) => "handed over to a node with better links",
        Some(LeaderChangeCause::Membership) => "handed over because its replica was moving",
        Some(LeaderChangeCause::Unknown) | None => return change.cause.to_string(),
    };
    format!("node {} {event}", change.from)
}

/// Says since when each node is unreachable or degraded, where that is known.
pub(super) fn format_node_times(cluster: &ClusterStatus) -> Option<String> {
    let mut lines = Vec::new();
    for node in &cluster.nodes {
        for (state, since) in [("unreachable", &node.unreachable_since), ("degraded", &node.degraded_since)] {
            lines
                .extend(since.as_ref().map(|time| format!("node {} has been {state} since {time}", node.id)));
        }
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}
