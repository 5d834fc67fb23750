//! Requests to a shard's leader, and its replies.

use bincode::{Decode, Encode};
use engine::{Answer, Command, Fingerprint, LogTime, Query, Refusal, Scope};

use super::standing::Secret;
use crate::types::LeaderId;

/// A leader and its term. A request is valid only in the leader term that it is addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Leadership {
    /// The Raft term.
    pub term: u64,
    /// The leader's node id.
    pub node: u64,
}

impl From<LeaderId> for Leadership {
    fn from(leader: LeaderId) -> Leadership {
        Leadership { term: leader.term, node: leader.node_id }
    }
}

impl From<Leadership> for LeaderId {
    fn from(leadership: Leadership) -> LeaderId {
        LeaderId { term: leadership.term, node_id: leadership.node }
    }
}

/// An operation on a shard. `K` is the idempotency key: a [`Scope`] from the caller, or the [`Fingerprint`]
/// that the leader receives.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Ask<K = Scope> {
    /// A command with an optional idempotency key.
    Command(Command, Option<K>),
    /// A linearizable read.
    Query(Query),
}

impl Ask {
    /// Returns a copy with the key replaced by its fingerprint. Hashing on the node that received the request
    /// takes load off the single leader.
    pub fn sealed(&self, secret: Secret) -> Ask<Fingerprint> {
        match self {
            Ask::Command(command, scope) => {
                let key = scope.as_ref().map(|scope| Fingerprint::of(&secret.0, scope, command));
                Ask::Command(command.clone(), key)
            }
            Ask::Query(query) => Ask::Query(query.clone()),
        }
    }

    /// Returns the rules version that a leader needs to decode this operation.
    pub fn rules(&self) -> u16 {
        match self {
            Ask::Command(command, _) => command.rules(),
            Ask::Query(query) => query.rules(),
        }
    }

    /// Returns whether the operation is safe to retry after an unknown outcome. Without a key, this holds
    /// only for commands that return the same result when repeated or that are checked against the state,
    /// such as saga reports.
    pub fn is_repeatable(&self) -> bool {
        match self {
            Ask::Query(_)
            | Ask::Command(_, Some(_))
            | Ask::Command(
                Command::Cancel(_) | Command::Confirm(_) | Command::Report(_) | Command::Notice(_),
                None,
            ) => true,
            // For example, a delayed product put could overwrite a newer one.
            Ask::Command(_, None) => false,
        }
    }
}

/// An operation addressed to a leader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Request {
    /// The operation.
    pub ask: Ask<Fingerprint>,
    /// The leader term that the request is addressed to.
    pub leadership: Leadership,
    /// Lower bound, in log time, on when the caller first made the request. Retries do not reset it.
    pub sent_at: LogTime,
    /// The sender's deadline in log time. The request must not take effect after it.
    pub not_after: LogTime,
}

/// The leader's reply to a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reply {
    /// The command was applied or the query was answered.
    Done {
        /// The result for the caller.
        answer: Answer,
        /// Whether the result comes from an earlier request with the same key.
        replayed: bool,
    },
    /// The request was refused and changed nothing.
    Refused(Refusal),
    /// The request was not executed and never will be.
    NotDone(Obstacle),
    /// The command was proposed, but this node does not know the outcome.
    Unknown,
}

/// Reason why a request was definitely not executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Obstacle {
    /// This node is not the leader in the addressed term.
    NotLeader,
    /// The deadline passed first. Other sends of the same key may still take effect.
    TooLate,
    /// A queue or the payment provider is at capacity.
    Overloaded,
    /// A later send of the same key was, or may have been, answered. No send so far has taken effect or will.
    Settled,
}
