//! Requests to a shard's leader, and its replies. All times are in log time, the clock that the leader uses
//! to timestamp log entries; see [`super::clock`].

use bincode::{Decode, Encode};
use engine::{
    Command, DurationMillis, IdempotencyFingerprint, KeyScope, OmittedIfDefault, Query, Refusal,
    ScopedIdempotencyKey, ShardResponse, UnixMillis, extension,
};
use raft::types::{LeaderId, Vote};

/// A leader and its term. A request is valid only in the leader term that it is addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct LeaderTerm {
    pub term: u64,
    pub node: u64,
}

impl LeaderTerm {
    /// Returns whether `vote` is for this leader and term. A node records a vote before it announces it, so a node
    /// with this vote has not helped to elect a later leader.
    pub(crate) fn has_vote(self, vote: Option<Vote>) -> bool {
        vote.is_some_and(|vote| LeaderTerm::from(vote.leader_id) == self)
    }
}

impl From<LeaderId> for LeaderTerm {
    fn from(leader: LeaderId) -> LeaderTerm {
        LeaderTerm { term: leader.term, node: leader.node_id }
    }
}

impl From<LeaderTerm> for LeaderId {
    fn from(leader_term: LeaderTerm) -> LeaderId {
        LeaderId { term: leader_term.term, node_id: leader_term.node }
    }
}

/// An operation on a shard. `K` is the type of the idempotency key. Callers supply a
/// [`ScopedIdempotencyKey`], and the leader receives its hash, an [`IdempotencyFingerprint`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ShardOp<K = ScopedIdempotencyKey> {
    /// A command with an optional idempotency key.
    Command(Command, Option<K>),
    /// A linearizable read.
    Query(Query),
}

impl<K: KeyScope> ShardOp<K> {
    /// Returns a copy with the key replaced by its fingerprint. Hashing on the node that received the request
    /// takes load off the single leader.
    pub fn with_fingerprinted_key(&self, secret: ShardSecret) -> ShardOp<IdempotencyFingerprint> {
        match self {
            ShardOp::Command(command, scoped_key) => {
                let key = scoped_key
                    .as_ref()
                    .map(|scoped_key| IdempotencyFingerprint::new(&secret.0, scoped_key, command));
                ShardOp::Command(command.clone(), key)
            }
            ShardOp::Query(query) => ShardOp::Query(query.clone()),
        }
    }

    /// Returns the lowest state machine version under which this operation may be sent.
    pub fn required_state_machine_version(&self) -> u16 {
        let version = match self {
            ShardOp::Command(command, _) => command.required_state_machine_version(),
            ShardOp::Query(query) => query.required_state_machine_version(),
        };
        version.max(engine::OLDEST_SERVED_VERSION)
    }

    /// Returns whether the operation is safe to retry after an unknown outcome.
    pub fn is_idempotent(&self) -> bool {
        match self {
            ShardOp::Query(_) | ShardOp::Command(_, Some(_)) => true,
            ShardOp::Command(command, None) => command.policy().is_idempotent,
        }
    }
}

/// An operation addressed to a leader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LeaderRequest {
    pub op: ShardOp<IdempotencyFingerprint>,
    /// The leader term that the request is addressed to.
    pub leader_term: LeaderTerm,
    /// Whether [`engine::Shard::minimal_response`] is enough.
    pub is_minimal: OmittedIfDefault<bool>,
    pub extension: RequestExtension,
    pub sent_at: SentAt,
    /// The sender's deadline in log time. The request must not take effect after it.
    pub not_after: UnixMillis,
}

extension! {
    pub struct RequestExtension {
        /// How long after `sent_at` the node had read the whole request. Needs rules version 7.
        1 => pub read_after_ms: u32,
    }
}

impl LeaderRequest {
    /// Returns the time that gives the request its place in a [`Lineup`](super::lineup::Lineup). A client could get an
    /// early `sent_at` by withholding its last byte.
    pub(crate) fn read_at(&self) -> UnixMillis {
        self.sent_at.0.after(DurationMillis(self.extension.read_after_ms.into()))
    }
}

/// When a request first reached a node's machine, in log time. The node's retries do not reset it. It can be up to
/// 100 ms late (ADR 44).
///
/// It has its own type because the key fence compares it with the time of a refusal. Given the current time instead,
/// the fence would let every delayed duplicate pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SentAt(pub UnixMillis);

impl AsRef<LeaderRequest> for LeaderRequest {
    fn as_ref(&self) -> &LeaderRequest {
        self
    }
}

/// The leader's reply to a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum LeaderReply {
    /// The command was applied or the query was answered.
    Done {
        response: ShardResponse,
        /// Whether the result comes from an earlier request with the same key.
        replayed: bool,
    },
    /// The request was refused and changed nothing.
    Refused(Refusal),
    /// The request was not executed and never will be.
    NotExecuted(NotExecutedReason),
    /// The command was proposed, but this node does not know the outcome.
    Unknown,
}

/// Reason why a request was definitely not executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NotExecutedReason {
    /// This node is not the leader in the addressed term.
    NotLeader,
    /// The deadline passed first, or overdue holds must expire first. Other requests with the same idempotency key
    /// may still take effect.
    Expired,
    /// A queue or the payment provider is at capacity.
    Overloaded,
    /// Neither this request nor any other sent so far with its idempotency key has taken effect in this shard, or will
    /// in this term. A new retry still can. There are two causes:
    /// - A retry was, or may have been, refused after this request was sent, for example by a previous
    ///   leader. Executing this request could contradict that refusal.
    /// - The leader timed out waiting for other shards to transfer stock.
    KeyFenced,
}

/// A shard's random key for hashing client-chosen values. A client that knew the key could force hash
/// collisions, so `Debug` redacts it.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ShardSecret(pub [u8; 16]);

impl std::fmt::Debug for ShardSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(redacted)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_redacts_secret() {
        assert!(!format!("{:?}", ShardSecret([77; 16])).contains("77"));
    }
}
