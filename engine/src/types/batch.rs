//! The batch of commands that forms one Raft log entry.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

use super::command::Command;
use super::idempotency::IdempotencyFingerprint;
use super::time::UnixMillis;

/// The content of one log entry. An empty batch only advances the shard's clock.
#[derive(Clone, Debug, PartialEq, Eq, Encode)]
pub struct Batch {
    /// The time to which this batch advances the shard's replicated clock. The clock never moves back, so a
    /// value earlier than the previous batch's is ignored.
    pub now: UnixMillis,
    /// The state machine version that was active on the leader when it proposed the batch.
    pub state_machine_version: u16,
    /// The proposals, in the order in which the leader received them.
    pub proposals: Vec<Proposal>,
}

/// The size of the smallest encoded proposal: the tag of a command without content, no key, and a deadline.
const PROPOSAL_BYTES_MIN: usize = 3;

/// Written by hand, because a derived decoder would reject a valid batch of many tiny commands: the decoded
/// batch would exceed the codec's allocation limit, which is proportional to the input size. This decoder
/// bounds the allocation by checking that the remaining input is long enough for the number of proposals.
impl<C> Decode<C> for Batch {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Batch, DecodeError> {
        let (now, state_machine_version, count) = <(UnixMillis, u16, usize)>::decode(decoder)?;
        decoder
            .reader()
            .peek_read(count.saturating_mul(PROPOSAL_BYTES_MIN))
            .ok_or(DecodeError::LimitExceeded)?;
        let mut proposals = Vec::with_capacity(count);
        for _ in 0..count {
            proposals.push(Proposal::decode(decoder)?);
        }
        Ok(Batch { now, state_machine_version, proposals })
    }
}

impl Batch {
    /// Returns the highest state machine version that this batch activates, if any. A replica that does not
    /// support that version must not apply the batch: see [`Shard::apply`](crate::Shard::apply).
    pub fn activated_state_machine_version(&self) -> Option<u16> {
        let versions = self.proposals.iter().filter_map(|proposal| match &proposal.command {
            Command::UpgradeStateMachine(upgrade) => Some(upgrade.version),
            _ => None,
        });
        versions.max()
    }
}

/// A command with its idempotency key and deadline.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proposal {
    pub command: Command,
    /// The fingerprint of the request's idempotency key, if any.
    pub key_fingerprint: Option<IdempotencyFingerprint>,
    /// The client's deadline. The command is refused if it is applied later.
    pub not_after: UnixMillis,
}

impl Proposal {
    /// Creates a proposal without a key or deadline, for internal commands.
    pub fn new(command: Command) -> Proposal {
        Proposal { command, key_fingerprint: None, not_after: UnixMillis::NEVER }
    }
}
