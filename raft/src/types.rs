//! Type configuration for openraft.

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Weak};

use bytes::Bytes;

/// A node's id. A node whose data was wiped must rejoin the cluster under a new id.
pub type NodeId = u64;

openraft::declare_raft_types!(
    /// Types of a shard's Raft group. Leader ids are `(term, node)`, so a log id identifies the node that
    /// proposed the entry.
    pub RaftTypes:
        D = Payload,
        R = (),
        NodeId = NodeId,
        Node = openraft::BasicNode,
        LeaderId = LeaderId,
);

/// `(term, node, index)` of a log entry.
pub type LogId = openraft::alias::LogIdOf<RaftTypes>;
/// `(term, node)` of a leader.
pub type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, NodeId>;
/// A vote: a leader id, and whether a quorum granted it.
pub type Vote = openraft::alias::VoteOf<RaftTypes>;
pub type Entry = openraft::alias::EntryOf<RaftTypes>;
/// A membership with the id of the entry that set it.
pub type StoredMembership = openraft::alias::StoredMembershipOf<RaftTypes>;
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<RaftTypes>;

/// Payload of a log entry, encoded once by the leader and shared by the log and the transport.
#[derive(Clone)]
pub struct Payload {
    /// The encoded value.
    pub bytes: Bytes,
    /// The value before encoding. It is available only on the node that proposed the entry, and only while
    /// the entry is in flight.
    decoded: Weak<dyn Any + Send + Sync>,
}

impl Payload {
    /// Creates the payload for `bytes`, the encoding of `value`.
    pub fn new<T: Any + Send + Sync>(bytes: Bytes, value: &Arc<T>) -> Payload {
        Payload { bytes, decoded: Arc::<T>::downgrade(value) }
    }

    /// Returns the original value if this node proposed it and still holds it. The caller then does not need
    /// to decode `bytes`.
    pub fn decoded<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.decoded.upgrade()?.downcast().ok()
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Payload {
        Payload { bytes, decoded: Weak::<()>::new() }
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Payload) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Payload {}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "payload of {} bytes", self.bytes.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
