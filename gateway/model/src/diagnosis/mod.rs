//! Finds the problems in the status of a cluster.
//!
//! The responding node does this, and clients show its list.

mod nodes;
mod shards;
mod upkeep;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

pub use self::shards::{LOG_TIME_GAP_MAX_MILLIS, steps_to_resume, wrong_log_time};
use crate::{ClusterProblem, ClusterProblemCode, ClusterStatus, NodeStatus, Severity};

/// Returns the problems that the rest of `cluster` shows at the time `now`, the most severe first.
pub fn diagnose(cluster: &ClusterStatus, now: SystemTime) -> Vec<ClusterProblem> {
    let mut problems = shards::find(cluster);
    problems.extend(nodes::find(cluster, now));
    problems.extend(upkeep::find(cluster, now));

    problems.sort_by_key(|problem| problem.severity.known());
    problems
}

impl ClusterStatus {
    pub fn find_problem(&self, code: ClusterProblemCode) -> Option<ClusterProblem> {
        self.problems.iter().find(|problem| problem.code == code).cloned()
    }

    /// Returns the IDs of the shards without a reachable quorum.
    pub fn shards_without_quorum(&self) -> BTreeSet<u16> {
        self.find_problem(ClusterProblemCode::NoQuorum)
            .into_iter()
            .flat_map(|problem| problem.shards)
            .collect()
    }

    pub fn node(&self, id: u64) -> Option<&NodeStatus> {
        self.nodes.iter().find(|node| node.id == id)
    }
}

impl ClusterProblem {
    fn warning(code: ClusterProblemCode, cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        ClusterProblem {
            code: code.into(),
            severity: Severity::Warning.into(),
            cause: cause.into(),
            remedy: remedy.into(),
            runbook: code.runbook().to_owned(),
            nodes: Vec::new(),
            shards: Vec::new(),
        }
    }

    fn with_severity(self, severity: Severity) -> Self {
        ClusterProblem { severity: severity.into(), ..self }
    }

    fn on_nodes(self, nodes: impl IntoIterator<Item = u64>) -> Self {
        ClusterProblem { nodes: Vec::from_iter(BTreeSet::from_iter(nodes)), ..self }
    }

    fn on_shards(self, shards: Vec<u16>) -> Self {
        ClusterProblem { shards, ..self }
    }
}

/// Formats ids as "node 1" or "nodes 1, 3".
pub fn list<T: Ord + ToString>(noun: &str, ids: &[T]) -> String {
    let ids = BTreeSet::from_iter(ids);
    let plural = if ids.len() == 1 { "" } else { "s" };
    format!("{noun}{plural} {}", Vec::from_iter(ids.into_iter().map(T::to_string)).join(", "))
}

/// Formats a number of milliseconds, rounded to seconds.
pub fn format_gap(millis: u64) -> String {
    crate::format_duration(Duration::from_secs(millis.saturating_add(500) / 1_000))
}

pub fn format_micros(micros: u64) -> String {
    format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
}

/// Returns how long before `now` the time `text` is, or zero if it is later.
fn age_of(text: &str, now: SystemTime) -> Option<Duration> {
    Some(now.duration_since(crate::parse_system_time(text)?).unwrap_or_default())
}
