//! What travels to a shard's leader, and what comes back.

use bincode::{Decode, Encode};
use engine::{Answer, Command, Fingerprint, LogTime, Query, Refusal, Scope};

use super::standing::Secret;
use crate::types::LeaderId;

/// One leadership of a shard: who leads, in which term. A request is addressed to one and worth nothing in another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Leadership {
    /// The term.
    pub term: u64,
    /// The node that leads in it.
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

/// What somebody wants of a shard. `K` is what a key is given by: whoever asks says in which scope, and the leader is told no
/// more than the fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Ask<K = Scope> {
    /// That something be done, maybe under a key.
    Command(Command, Option<K>),
    /// To know something, linearizably.
    Query(Query),
}

impl Ask {
    /// The same as it travels. Hashing is done where it was asked, since a shard has one leader, and many nodes that ask it.
    pub fn sealed(&self, secret: Secret) -> Ask<Fingerprint> {
        match self {
            Ask::Command(command, scope) => {
                let key = scope.as_ref().map(|scope| Fingerprint::of(&secret.0, scope, command));
                Ask::Command(command.clone(), key)
            }
            Ask::Query(query) => Ask::Query(query.clone()),
        }
    }

    /// The rules version that a leader needs to decode this request.
    pub fn rules(&self) -> u16 {
        match self {
            Ask::Command(command, _) => command.rules(),
            Ask::Query(query) => query.rules(),
        }
    }

    /// Whether asking twice comes to the same as asking once. With a key it does; without one, only where the second
    /// finds what the first did and answers alike, or where nobody minds: what a saga reports is compared with the state.
    pub fn is_repeatable(&self) -> bool {
        match self {
            Ask::Query(_)
            | Ask::Command(_, Some(_))
            | Ask::Command(
                Command::Cancel(_) | Command::Confirm(_) | Command::Report(_) | Command::Notice(_),
                None,
            ) => true,
            // A product put in the meantime by somebody else would be put back by the first send, if that comes late.
            Ask::Command(_, None) => false,
        }
    }
}

/// An ask on its way to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Request {
    /// What is wanted.
    pub ask: Ask<Fingerprint>,
    /// To which leadership it was addressed.
    pub leadership: Leadership,
    /// When its caller asked, however often it was sent since, by the leader's log clock as its sender knew it: never
    /// later than it truly was.
    pub sent_at: LogTime,
    /// When its sender ceases to wait, by the same clock. After that it must not take effect.
    pub not_after: LogTime,
}

/// What the leader says.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reply {
    /// It is done, or known.
    Done {
        /// What the caller gets to see.
        answer: Answer,
        /// Whether it had been done before, under the same key.
        replayed: bool,
    },
    /// It is not done, and changed nothing.
    Refused(Refusal),
    /// Nothing happened, and here nothing will.
    NotDone(Obstacle),
    /// It was proposed, and what came of it is not known here.
    Unknown,
}

/// Why nothing happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Obstacle {
    /// This node does not lead the shard, or not any more in the leadership addressed.
    NotLeader,
    /// Its time was up before it took effect. That says nothing of other sends of its key.
    TooLate,
    /// Too much is waiting already.
    Overloaded,
    /// A later send of its key has been answered, or may have been: nothing came of any send until now, and nothing will.
    Settled,
}
