//! Stable copies of openraft's types for storage and peer messages, so that an openraft upgrade cannot change
//! either format.
//!
//! Write-ahead log records do not use these encodings. They need fixed-width fields and their own headers, so
//! `log/record.rs` encodes them manually.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use openraft::BasicNode;

use crate::types::{self, LeaderId, NodeId, StoredMembership};

/// An entry's index and the leader that proposed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LogId {
    // Field order determines the derived ordering of log ids.
    pub(crate) term: u64,
    pub(crate) node: NodeId,
    pub(crate) index: u64,
}

impl LogId {
    /// Returns the `(term, node)` of the leader that proposed the entry.
    pub(crate) fn leader(self) -> (u64, NodeId) {
        (self.term, self.node)
    }
}

impl From<types::LogId> for LogId {
    fn from(id: types::LogId) -> LogId {
        LogId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
    }
}

impl From<LogId> for types::LogId {
    fn from(id: LogId) -> types::LogId {
        types::LogId { leader_id: LeaderId { term: id.term, node_id: id.node }, index: id.index }
    }
}

/// A vote for `node` as the leader of `term`. It is committed once a quorum has granted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Vote {
    pub(crate) term: u64,
    pub(crate) node: NodeId,
    pub(crate) is_committed: bool,
}

impl Vote {
    /// Returns the `(term, node)` that the vote is for.
    pub(crate) fn leader(self) -> (u64, NodeId) {
        (self.term, self.node)
    }
}

impl From<types::Vote> for Vote {
    fn from(vote: types::Vote) -> Vote {
        Vote { term: vote.leader_id.term, node: vote.leader_id.node_id, is_committed: vote.committed }
    }
}

impl From<Vote> for types::Vote {
    fn from(vote: Vote) -> types::Vote {
        let leader_id = LeaderId { term: vote.term, node_id: vote.node };
        types::Vote { leader_id, committed: vote.is_committed }
    }
}

/// openraft's membership type with this crate's type parameters.
pub(crate) type RaftMembership = openraft::Membership<NodeId, BasicNode>;

/// The voters of a Raft group and the addresses of all members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Membership {
    /// One set, or two during joint consensus.
    voter_sets: Vec<BTreeSet<NodeId>>,
    /// Addresses of voters and learners.
    addresses: BTreeMap<NodeId, String>,
}

/// The error for a membership that decodes but is inconsistent. Neither a torn write nor this software
/// produces such a membership.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid membership: {0}")]
pub(crate) struct InvalidMembership(String);

impl Membership {
    /// Returns an upper bound on the encoded size of `membership`. An integer takes at most 9 bytes.
    pub(crate) fn encoded_bytes_max(membership: &RaftMembership) -> usize {
        let voter_bytes: usize = membership.get_joint_config().iter().map(|set| 9 + 9 * set.len()).sum();
        let address_bytes: usize = membership.nodes().map(|(_, node)| 18 + node.addr.len()).sum();
        18 + voter_bytes + address_bytes
    }
}

impl From<&RaftMembership> for Membership {
    fn from(membership: &RaftMembership) -> Membership {
        Membership {
            voter_sets: membership.get_joint_config().clone(),
            addresses: membership.nodes().map(|(&id, node)| (id, node.addr.clone())).collect(),
        }
    }
}

impl TryFrom<Membership> for RaftMembership {
    type Error = InvalidMembership;

    fn try_from(membership: Membership) -> Result<RaftMembership, InvalidMembership> {
        let nodes: BTreeMap<NodeId, BasicNode> =
            membership.addresses.into_iter().map(|(id, addr)| (id, BasicNode { addr })).collect();
        RaftMembership::new(membership.voter_sets, nodes)
            .map_err(|error| InvalidMembership(error.to_string()))
    }
}

/// The last entry that a snapshot covers and the membership at that point.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SnapshotMeta {
    last_log_id: Option<LogId>,
    membership_log_id: Option<LogId>,
    membership: Membership,
}

impl SnapshotMeta {
    /// Returns the highest log id in the metadata.
    pub(crate) fn max_log_id(&self) -> Option<LogId> {
        self.last_log_id.max(self.membership_log_id)
    }
}

impl From<&types::SnapshotMeta> for SnapshotMeta {
    fn from(meta: &types::SnapshotMeta) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: meta.last_log_id.map(Into::into),
            membership_log_id: meta.last_membership.log_id().map(Into::into),
            membership: meta.last_membership.membership().into(),
        }
    }
}

impl TryFrom<SnapshotMeta> for types::SnapshotMeta {
    type Error = InvalidMembership;

    fn try_from(meta: SnapshotMeta) -> Result<types::SnapshotMeta, InvalidMembership> {
        let membership = meta.membership.try_into()?;
        let last_membership = StoredMembership::new(meta.membership_log_id.map(Into::into), membership);
        Ok(types::SnapshotMeta { last_log_id: meta.last_log_id.map(Into::into), last_membership })
    }
}
