//! The membership of a shard's Raft group. The members come from the node's configuration until the Raft log
//! contains a membership entry.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use tokio::sync::watch;

use crate::types::{NodeId, StoredMembership};

/// Members of a shard's Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Members {
    /// Log index of the membership entry, or `None` if the members come from the configuration.
    pub log_index: Option<u64>,
    /// Voter sets. There are two sets during joint consensus, when a quorum needs a majority of each set.
    pub voter_sets: Vec<BTreeSet<NodeId>>,
    /// Peer address of every member, including learners.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Members {
    /// Creates a membership in which all configured nodes are voters.
    pub fn from_config(addresses: BTreeMap<NodeId, String>) -> Members {
        Members { log_index: None, voter_sets: vec![addresses.keys().copied().collect()], addresses }
    }

    /// Converts the log's membership. Returns `None` if the log has none yet.
    pub fn from_log(stored: &StoredMembership) -> Option<Members> {
        let log_index = stored.log_id().as_ref()?.index;
        let membership = stored.membership();
        Some(Members {
            log_index: Some(log_index),
            voter_sets: membership.get_joint_config().clone(),
            addresses: membership.nodes().map(|(&node, info)| (node, info.addr.clone())).collect(),
        })
    }

    /// Returns all members, including learners.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.addresses.keys().copied()
    }

    /// Returns the union of the voter sets.
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        self.voter_sets.iter().flatten().copied().collect()
    }

    /// Returns the voters other than `leader`, in the order in which they should take over if `leader` fails.
    /// The order is rotated per shard, so that different nodes take over a failed node's shards.
    pub fn failover_order(&self, leader: NodeId, shard: u16) -> Vec<NodeId> {
        let mut candidates: Vec<NodeId> =
            self.all_voters().into_iter().filter(|&node| node != leader).collect();
        let first = usize::from(shard) % candidates.len().max(1);
        candidates.rotate_left(first);
        candidates
    }

    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voter_sets.iter().any(|set| set.contains(&node))
    }

    /// Returns whether `node` is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.addresses.contains_key(&node)
    }

    /// Returns whether the group is in joint consensus.
    pub fn is_joint(&self) -> bool {
        self.voter_sets.len() > 1
    }

    /// Returns the voters that remain after any ongoing change completes.
    pub fn target_voters(&self) -> BTreeSet<NodeId> {
        self.voter_sets.last().cloned().unwrap_or_default()
    }

    /// Returns whether `nodes` include a majority of each voter set.
    pub fn is_quorum(&self, nodes: &BTreeSet<NodeId>) -> bool {
        is_quorum(&self.voter_sets, nodes)
    }

    /// Returns whichever membership comes from the later log entry.
    pub fn newer(self, other: Members) -> Members {
        if other.log_index > self.log_index { other } else { self }
    }
}

/// Returns whether `nodes` include a majority of each of the `voter_sets`.
pub fn is_quorum(voter_sets: &[BTreeSet<NodeId>], nodes: &BTreeSet<NodeId>) -> bool {
    let has_majority = |set: &BTreeSet<NodeId>| set.intersection(nodes).count() * 2 > set.len();
    !voter_sets.is_empty() && voter_sets.iter().all(has_majority)
}

/// Shared handle to a shard's current membership on this node.
#[derive(Clone, Debug, Default)]
pub struct SharedMembership(watch::Sender<Members>);

impl SharedMembership {
    pub fn new(members: Members) -> SharedMembership {
        SharedMembership(watch::Sender::new(members))
    }

    pub fn get(&self) -> Members {
        self.0.borrow().clone()
    }

    pub fn failover_order(&self, leader: NodeId, shard: u16) -> Vec<NodeId> {
        self.0.borrow().failover_order(leader, shard)
    }

    /// Stores `members` and returns whether they changed.
    pub fn set(&self, members: Members) -> bool {
        self.0.send_if_modified(|current| {
            let is_changed = *current != members;
            *current = members;
            is_changed
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voter_sets: &[&[NodeId]]) -> Members {
        let voter_sets: Vec<BTreeSet<NodeId>> =
            voter_sets.iter().map(|set| set.iter().copied().collect()).collect();
        let addresses =
            voter_sets.iter().flatten().map(|&node| (node, format!("node-{node}:9080"))).collect();
        Members { log_index: Some(7), voter_sets, addresses }
    }

    #[test]
    fn quorum_needs_majority_of_each_set() {
        let stable = members(&[&[1, 2, 3]]);
        assert!(stable.is_quorum(&[1, 3].into()));
        assert!(!stable.is_quorum(&[1, 4, 5].into()), "non-voters do not count");
        let joint = members(&[&[1, 2, 3], &[1, 3, 4]]);
        assert!(joint.is_quorum(&[1, 3].into()));
        assert!(!joint.is_quorum(&[1, 2].into()) && !joint.is_quorum(&[1, 4].into()));
        assert!(!Members::default().is_quorum(&[1].into()), "an empty group has no quorum");
    }

    #[test]
    fn failover_order_rotates_by_shard() {
        let members = members(&[&[1, 2, 3, 4]]);
        let order = |shard| members.failover_order(2, shard);
        assert_eq!([order(0), order(1), order(2), order(3)], [[1, 3, 4], [3, 4, 1], [4, 1, 3], [1, 3, 4]]);
        assert!(Members::default().failover_order(1, 7).is_empty());
    }

    #[test]
    fn log_overrides_configuration() {
        let configured = Members::from_config(members(&[&[1, 2, 3]]).addresses);
        let logged = members(&[&[1, 3, 4]]);
        assert_eq!(configured.clone().newer(logged.clone()), logged);
        assert_eq!(logged.clone().newer(configured), logged);
        let shared = SharedMembership::new(logged.clone());
        assert!(!shared.set(logged), "unchanged");
        assert!(shared.set(members(&[&[1, 3, 5]])));
    }
}
