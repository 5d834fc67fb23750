//! The batch of commands that forms one Raft log entry.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::enc::Encoder;
use bincode::enc::write::Writer;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::command::{Command, Reserve};
use super::decode;
use super::feature::Feature;
use super::idempotency::IdempotencyFingerprint;
use super::time::UnixMillis;

/// The content of one log entry. An empty batch only advances the shard's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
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
            match (decoder.reader().peek_read(1), proposals.last()) {
                (Some([SAME_LINE | OTHER_LINE]), Some(previous)) => {
                    proposals.push(decode_compact(decoder, previous)?)
                }
                _ => proposals.push(Proposal::decode(decoder)?),
            }
        }
        Ok(Batch { now, state_machine_version, proposals })
    }
}

/// From rules 5, one of these bytes starts a *compact hold*. No command's tag does.
///
/// A compact hold takes its deadline and the first halves of its ids, which are their time and shard, from the hold
/// before it. With `SAME_LINE`, it also takes the product and the quantity.
const SAME_LINE: u8 = 0xff;
const OTHER_LINE: u8 = 0xfe;
const ID_HALF: usize = 8;

impl Encode for Batch {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        (self.now, self.state_machine_version, self.proposals.len()).encode(encoder)?;

        let mut previous: Option<(&Reserve, UnixMillis)> = None;
        for proposal in &self.proposals {
            let plain = proposal.plain_hold().filter(|_| Feature::HoldRuns.is_in(self.state_machine_version));
            match (plain, previous) {
                (Some((hold, key)), Some((before, not_after)))
                    if proposal.not_after == not_after
                        && hold.reservation.0[..ID_HALF] == before.reservation.0[..ID_HALF]
                        && hold.order.0[..ID_HALF] == before.order.0[..ID_HALF] =>
                {
                    encode_compact(encoder, hold, key, before)?;
                }
                _ => proposal.encode(encoder)?,
            }
            previous = plain.map(|(hold, _)| (hold, proposal.not_after));
        }
        Ok(())
    }
}

#[inline]
fn encode_compact(
    encoder: &mut impl Encoder,
    hold: &Reserve,
    key: &IdempotencyFingerprint,
    before: &Reserve,
) -> Result<(), EncodeError> {
    if hold.product == before.product && hold.quantity == before.quantity {
        SAME_LINE.encode(encoder)?;
    } else {
        (OTHER_LINE, &hold.product, hold.quantity).encode(encoder)?;
    }

    encoder.writer().write(&hold.reservation.0[ID_HALF..])?;
    encoder.writer().write(&hold.order.0[ID_HALF..])?;
    (key, &hold.buyer, &hold.metadata, &hold.reference).encode(encoder)
}

#[inline(always)]
fn decode_compact(decoder: &mut impl Decoder, previous: &Proposal) -> Result<Proposal, DecodeError> {
    let Some((before, _)) = previous.plain_hold() else {
        return Err(DecodeError::Other("a compact hold follows no hold"));
    };
    let (product, quantity) = match decode::array(decoder)? {
        [SAME_LINE] => (before.product.clone(), before.quantity),
        _ => Decode::decode(decoder)?,
    };

    let Reserve { mut reservation, mut order, .. } = *before;
    decoder.reader().read(&mut reservation.0[ID_HALF..])?;
    decoder.reader().read(&mut order.0[ID_HALF..])?;
    let key_fingerprint = Some(Decode::decode(decoder)?);

    let hold = Reserve {
        reservation,
        order,
        product,
        buyer: Decode::decode(decoder)?,
        quantity,
        metadata: Decode::decode(decoder)?,
        reference: decode::option(decoder, Decode::decode)?,
        extras: Default::default(),
        order_immediately: false,
    };
    Ok(Proposal { command: Command::Reserve(hold), key_fingerprint, not_after: previous.not_after })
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

    /// Returns the command and the key of a keyed attempt that is no cart or purchase, and has no code.
    #[inline(always)]
    pub(crate) fn plain_hold(&self) -> Option<(&Reserve, &IdempotencyFingerprint)> {
        let Command::Reserve(hold) = &self.command else { return None };
        (hold.extras.is_none() && !hold.order_immediately).then_some((hold, self.key_fingerprint.as_ref()?))
    }
}
