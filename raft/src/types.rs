//! Type configuration for openraft.

use std::fmt;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use crate::entry::{self, NumberedBatch};

/// Node id, tied to the node's data: a wiped node must rejoin under a new id.
pub type NodeId = u64;

openraft::declare_raft_types!(
    /// Types of a shard's Raft group. Leader ids are `(term, node)`, so a log id names its proposer.
    pub Types:
        D = Payload,
        R = (),
        NodeId = NodeId,
        Node = openraft::BasicNode,
        LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, NodeId>,
);

/// `(term, node, index)` of a log entry.
pub type LogId = openraft::alias::LogIdOf<Types>;
/// `(term, node)` of a leader.
pub type LeaderId = openraft::alias::LeaderIdOf<Types>;
/// A vote: a leader id, and whether a quorum granted it.
pub type Vote = openraft::alias::VoteOf<Types>;
/// A log entry.
pub type Entry = openraft::alias::EntryOf<Types>;
/// A membership with the id of the entry that set it.
pub type StoredMembership = openraft::alias::StoredMembershipOf<Types>;
/// Snapshot metadata.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<Types>;

/// Payload of a log entry: one batch, encoded once by the leader and shared by the log and the transport.
#[derive(Clone)]
pub struct Payload {
    /// The encoded batch.
    pub bytes: Bytes,
    /// The decoded batch, available on the proposer while the batch is in flight.
    batch: Weak<NumberedBatch>,
}

impl Payload {
    /// Encodes a batch that this node proposes.
    pub fn new(batch: &Arc<NumberedBatch>) -> Payload {
        Payload { bytes: entry::encode(batch.nonce, &batch.batch), batch: Arc::downgrade(batch) }
    }

    /// Returns the batch, decoding it unless this node still has it in flight.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid batch.
    pub fn batch(&self) -> Result<Arc<NumberedBatch>, entry::Error> {
        match self.batch.upgrade() {
            Some(batch) => Ok(batch),
            None => entry::decode(&self.bytes).map(Arc::new),
        }
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Payload {
        Payload { bytes, batch: Weak::new() }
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
        write!(f, "batch of {} bytes", self.bytes.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use engine::{Batch, Command, LogTime, Proposal};

    use super::*;

    #[test]
    fn inflight_batch_is_not_decoded() {
        let subscribe = Command::Subscribe("shop".parse().expect("valid name"));
        let batch = Batch { now: LogTime(7), rules: 1, proposals: vec![Proposal::new(subscribe)] };
        let proposed = Arc::new(NumberedBatch { nonce: 3, batch });
        let payload = Payload::new(&proposed);
        assert!(Arc::ptr_eq(&payload.batch().expect("batch is in flight"), &proposed));
        let original = Arc::unwrap_or_clone(proposed);
        let decoded = payload.batch().expect("valid encoding");
        assert_eq!((decoded.nonce, &decoded.batch), (original.nonce, &original.batch));
        assert_eq!(payload, Payload::from(payload.bytes.clone()));
    }
}
