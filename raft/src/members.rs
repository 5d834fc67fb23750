//! Membership of a shard's Raft group, taken from its log or, until the log has one, from the configuration.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use tokio::sync::watch;

use crate::types::{NodeId, StoredMembership};

/// Members of a shard's Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Members {
    /// Index of the membership entry, or `None` if the members come from the configuration.
    pub entry: Option<u64>,
    /// Voter sets. There are two during joint consensus, when a quorum needs a majority of each.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Peer address of every member, including learners.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Members {
    /// Creates a membership in which all configured nodes are voters.
    pub fn configured(addresses: BTreeMap<NodeId, String>) -> Members {
        Members { entry: None, voters: vec![addresses.keys().copied().collect()], addresses }
    }

    /// Converts the log's membership. Returns `None` if the log has none yet.
    pub(crate) fn logged(stored: &StoredMembership) -> Option<Members> {
        let entry = stored.log_id().as_ref()?.index;
        let membership = stored.membership();
        Some(Members {
            entry: Some(entry),
            voters: membership.get_joint_config().clone(),
            addresses: membership.nodes().map(|(&node, known)| (node, known.addr.clone())).collect(),
        })
    }

    /// Returns all members, including learners.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.addresses.keys().copied()
    }

    /// Returns the union of the voter sets.
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        self.voters.iter().flatten().copied().collect()
    }

    /// Returns the voters other than `leader`, in failover order. The order is rotated per shard, so that a
    /// failed leader's shards move to different nodes.
    pub(crate) fn heirs(&self, leader: NodeId, shard: u16) -> Vec<NodeId> {
        let mut heirs: Vec<NodeId> = self.all_voters().into_iter().filter(|&node| node != leader).collect();
        let first = usize::from(shard) % heirs.len().max(1);
        heirs.rotate_left(first);
        heirs
    }

    /// Returns whether `node` is in any voter set.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.iter().any(|set| set.contains(&node))
    }

    /// Returns whether `node` is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.addresses.contains_key(&node)
    }

    /// Returns whether the group is in joint consensus.
    pub fn is_changing(&self) -> bool {
        self.voters.len() > 1
    }

    /// Returns the voters that remain after any ongoing change completes.
    pub fn goal(&self) -> BTreeSet<NodeId> {
        self.voters.last().cloned().unwrap_or_default()
    }

    /// Returns whether `nodes` include a majority of each voter set.
    pub fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        are_majority(&self.voters, nodes)
    }

    /// Returns whichever membership comes from the later log entry.
    pub fn newer(self, other: Members) -> Members {
        if other.entry > self.entry { other } else { self }
    }
}

/// Returns whether `nodes` include a majority of each set in `voters`.
pub(crate) fn are_majority(voters: &[BTreeSet<NodeId>], nodes: &BTreeSet<NodeId>) -> bool {
    let reached = |set: &BTreeSet<NodeId>| set.intersection(nodes).count() * 2 > set.len();
    !voters.is_empty() && voters.iter().all(reached)
}

/// Shared handle to a shard's current membership on this node.
#[derive(Clone, Debug, Default)]
pub struct Roster(watch::Sender<Members>);

impl Roster {
    /// Creates a handle with the initial `members`.
    pub fn new(members: Members) -> Roster {
        Roster(watch::Sender::new(members))
    }

    /// Returns the current members.
    pub fn get(&self) -> Members {
        self.0.borrow().clone()
    }

    /// Returns the current [failover order](Members::failover_order).
    pub(crate) fn heirs(&self, leader: NodeId, shard: u16) -> Vec<NodeId> {
        self.0.borrow().heirs(leader, shard)
    }

    /// Stores `members` and returns whether they changed.
    pub(crate) fn set(&self, members: Members) -> bool {
        self.0.send_if_modified(|known| {
            let is_news = *known != members;
            *known = members;
            is_news
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[&[NodeId]]) -> Members {
        let voters: Vec<BTreeSet<NodeId>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let addresses = voters.iter().flatten().map(|&node| (node, format!("node-{node}:9080"))).collect();
        Members { entry: Some(7), voters, addresses }
    }

    #[test]
    fn a_majority_is_one_of_every_set_of_voters() {
        let settled = members(&[&[1, 2, 3]]);
        assert!(settled.is_majority(&[1, 3].into()));
        assert!(!settled.is_majority(&[1, 4, 5].into()), "non-voters do not count");
        let changing = members(&[&[1, 2, 3], &[1, 3, 4]]);
        assert!(changing.is_majority(&[1, 3].into()));
        assert!(!changing.is_majority(&[1, 2].into()) && !changing.is_majority(&[1, 4].into()));
        assert!(!Members::default().is_majority(&[1].into()), "an empty group has no quorum");
    }

    #[test]
    fn the_heirs_of_each_shard_stand_in_a_line_of_their_own() {
        let members = members(&[&[1, 2, 3, 4]]);
        let line = |shard| members.heirs(2, shard);
        assert_eq!([line(0), line(1), line(2), line(3)], [[1, 3, 4], [3, 4, 1], [4, 1, 3], [1, 3, 4]]);
        assert!(Members::default().heirs(1, 7).is_empty());
    }

    #[test]
    fn the_log_knows_better_than_the_configuration() {
        let configured = Members::configured(members(&[&[1, 2, 3]]).addresses);
        let logged = members(&[&[1, 3, 4]]);
        assert_eq!(configured.clone().newer(logged.clone()), logged);
        assert_eq!(logged.clone().newer(configured), logged);
        let roster = Roster::new(logged.clone());
        assert!(!roster.set(logged), "unchanged");
        assert!(roster.set(members(&[&[1, 3, 5]])));
    }
}
