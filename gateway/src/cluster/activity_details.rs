//! What the activity log says about an operator's actions on the cluster.
//!
//! The log cuts a long text, so each one starts with what matters most.

use api_model::diagnosis::{format_gap, list};
use api_model::{AcceptedLoss, ClusterChange, Compaction, LogTime};

use crate::handler::operator_change::{describe, name_node};

pub(super) fn describe_change(change: &ClusterChange, is_done: bool) {
    let with_replicas = |action: String, count: &Option<u16>| match count {
        Some(count) => format!("{action}, with {count} replicas"),
        None => action,
    };

    let (nodes, detail) = match change {
        ClusterChange::AddNodes { nodes, replicas_per_shard } => {
            let ids = Vec::from_iter(nodes.iter().map(|node| node.id));
            let detail = with_replicas(format!("add {}", list("node", &ids)), replicas_per_shard);
            (ids, detail)
        }
        ClusterChange::Rebalance { replicas_per_shard } => {
            (Vec::new(), with_replicas("rebalance".to_owned(), replicas_per_shard))
        }
        ClusterChange::Abort => (Vec::new(), "abort".to_owned()),
        ClusterChange::SetAddress { node } => {
            (vec![node.id], format!("set the address of node {} to {}", node.id, node.peer))
        }
        ClusterChange::RemoveNode { node } => (vec![*node], format!("remove node {node}")),
        ClusterChange::Rejoin { node } if is_done => (vec![*node], format!("node {node} needed no rejoin")),
        ClusterChange::Rejoin { node } => (vec![*node], format!("let node {node} rejoin")),
        // The request's validation refuses these.
        ClusterChange::Evacuate { .. } | ClusterChange::Readmit { .. } => return,
    };

    name_if_only(&nodes);
    describe(&detail);
}

pub(super) fn describe_accepted_loss(AcceptedLoss { shards, not_answered }: &AcceptedLoss) {
    let accepted = || shards.iter().filter(|shard| shard.accepted);
    let absent = Vec::from_iter(accepted().flat_map(|shard| shard.absent_voters.iter().copied()));
    name_if_only(&absent);

    let is_absent_voter = |node: &u64| shards.iter().any(|shard| shard.absent_voters.contains(node));
    let silent = Vec::from_iter(not_answered.iter().copied().filter(|node| !is_absent_voter(node)));

    describe(&if !absent.is_empty() {
        let ids = Vec::from_iter(accepted().map(|shard| shard.id));
        format!("gave up any writes that only {} had, on {}", list("node", &absent), list("shard", &ids))
    } else if !silent.is_empty() {
        format!("outcome unknown: {} did not answer", list("node", &silent))
    } else if shards.is_empty() {
        "gave up no writes: no shard was waiting".to_owned()
    } else {
        "gave up no writes: too few voters were reachable".to_owned()
    });
}

pub(super) fn describe_time_step(LogTime { shards, not_answered }: &LogTime) {
    let moved = || shards.iter().filter(|shard| shard.step.is_some());
    let step = match moved().map(|shard| shard.offset_millis.unsigned_abs()).max() {
        Some(millis) => {
            format!("moved {} of the shards forward by up to {}", moved().count(), format_gap(millis))
        }
        None => "moved no shard".to_owned(),
    };

    describe(&match not_answered.is_empty() {
        true => step,
        false => format!("{step}; no answer from {}", list("shard", not_answered)),
    });
}

pub(super) fn describe_compaction(compaction: &Compaction) {
    let failed = compaction.nodes.iter().filter(|node| node.error.is_some());
    let failed = Vec::from_iter(failed.map(|node| node.id));

    describe(&match failed.is_empty() {
        true => "finished on every node".to_owned(),
        false => format!("not finished on {}", list("node", &failed)),
    });
}

/// An entry has room for one object.
fn name_if_only(nodes: &[u64]) {
    if let [first, rest @ ..] = nodes
        && rest.iter().all(|node| node == first)
    {
        name_node(*first);
    }
}
