//! Raft group membership.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use openraft::BasicNode;

use crate::types::NodeId;

/// openraft's membership type with this crate's type parameters.
pub(crate) type RaftMembership = openraft::Membership<NodeId, BasicNode>;

/// The voters of a group and the addresses of all members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Membership {
    /// Voter sets. A joint configuration has more than one.
    voters: Vec<BTreeSet<NodeId>>,
    /// Addresses of voters and learners.
    addresses: BTreeMap<NodeId, String>,
}

/// A membership that decodes but is inconsistent. It is not the result of a torn write, and this software
/// never produces one.
#[derive(Debug, thiserror::Error)]
#[error("invalid membership: {0}")]
pub(crate) struct InvalidMembership(String);

impl Membership {
    /// Returns an upper bound on the encoded size of `membership`.
    pub(crate) fn bytes_max(membership: &RaftMembership) -> usize {
        let voters: usize = membership.get_joint_config().iter().map(|set| 9 + 9 * set.len()).sum();
        let nodes: usize = membership.nodes().map(|(_, node)| 18 + node.addr.len()).sum();
        18 + voters + nodes
    }
}

impl From<&RaftMembership> for Membership {
    fn from(membership: &RaftMembership) -> Membership {
        Membership {
            voters: membership.get_joint_config().clone(),
            addresses: membership.nodes().map(|(&id, node)| (id, node.addr.clone())).collect(),
        }
    }
}

impl TryFrom<Membership> for RaftMembership {
    type Error = InvalidMembership;

    fn try_from(membership: Membership) -> Result<RaftMembership, InvalidMembership> {
        let nodes: BTreeMap<NodeId, BasicNode> =
            membership.addresses.into_iter().map(|(id, addr)| (id, BasicNode { addr })).collect();
        RaftMembership::new(membership.voters, nodes).map_err(|error| InvalidMembership(error.to_string()))
    }
}
