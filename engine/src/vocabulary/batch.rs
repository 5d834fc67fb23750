//! Batches: the commands of one log entry, with the time and the rules they are applied by.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

use super::command::Command;
use super::idempotency::Fingerprint;
use super::time::LogTime;

/// The newest version of the rules that this software knows. It applies a batch by the version that the batch names, so
/// what an older version says must stay as it is; what a newer one changes goes by [`Batch::rules`].
pub const RULES: u16 = 2;

/// The rules version of a new shard, until [`Command::ActivateRules`] raises it.
pub const INITIAL_RULES: u16 = 1;

/// The content of one log entry. An empty one is a tick: it only moves time on.
#[derive(Clone, Debug, PartialEq, Eq, Encode)]
pub struct Batch {
    /// Log time. A batch that claims an earlier time than the one before is applied at that one's time.
    pub now: LogTime,
    /// The rules that it is applied by: those in force where it was proposed.
    pub rules: u16,
    /// In the order in which the leader received them.
    pub proposals: Vec<Proposal>,
}

/// The smallest encoded proposal: the command's tag, one byte of content, no key, and a deadline.
const PROPOSAL_BYTES_MIN: usize = 4;

/// Not derived: many tiny commands need more memory per input byte than the codec lets a `Vec` claim. The count is checked
/// against the remaining input instead.
impl<C> Decode<C> for Batch {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Batch, DecodeError> {
        let (now, rules, count) = <(LogTime, u16, usize)>::decode(decoder)?;
        decoder
            .reader()
            .peek_read(count.saturating_mul(PROPOSAL_BYTES_MIN))
            .ok_or(DecodeError::LimitExceeded)?;
        let mut proposals = Vec::with_capacity(count);
        for _ in 0..count {
            proposals.push(Proposal::decode(decoder)?);
        }
        Ok(Batch { now, rules, proposals })
    }
}

impl Batch {
    /// The newest rules that it puts in force, if any. Who does not know them must not apply it: see [`Shard::apply`].
    ///
    /// [`Shard::apply`]: crate::Shard::apply
    pub fn activates(&self) -> Option<u16> {
        let versions = self.proposals.iter().filter_map(|proposal| match &proposal.command {
            Command::ActivateRules(rules) => Some(rules.version),
            _ => None,
        });
        versions.max()
    }
}

/// A command, and under which conditions it may take effect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proposal {
    /// What shall be done.
    pub command: Command,
    /// The idempotency key that it came with, if any.
    pub key: Option<Fingerprint>,
    /// After this moment nobody waits for it any more, and it must not take effect.
    pub not_after: LogTime,
}

impl Proposal {
    /// A proposal without key and deadline, as the shard itself makes.
    pub fn of(command: Command) -> Proposal {
        Proposal { command, key: None, not_after: LogTime::NEVER }
    }
}
