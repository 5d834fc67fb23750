//! Encodes the payload of a Raft log entry as a nonce followed by a batch of commands.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Command, codec};
use raft::types::Payload;

const NONCE_BYTES: usize = 8;
/// Bytes per unit of [`command_weight`]. A command's encoding, including its idempotency key and deadline,
/// takes at most its weight times this size.
pub(crate) const BYTES_PER_WEIGHT_UNIT: usize = 512;

/// Upper bound on the bytes that the idempotency key, the deadline and the entry header add to a command.
const COMMAND_OVERHEAD_BYTES: usize = 72;

/// Returns the size of a command in units of [`BYTES_PER_WEIGHT_UNIT`]. Batches are split by weight so that
/// each entry fits in the log.
pub(crate) fn command_weight(command: &Command) -> usize {
    // A `Reserve` command without optional fields always has weight 1, so skip measuring it.
    if let Command::Reserve(reserve) = command
        && reserve.reference.is_none()
        && reserve.metadata.is_empty()
        && reserve.extras.is_none()
    {
        return 1;
    }
    (COMMAND_OVERHEAD_BYTES + codec::encoded_len(command)).div_ceil(BYTES_PER_WEIGHT_UNIT)
}

/// A batch with a nonce. The node that proposed the batch uses the nonce to recognize the committed entry.
#[derive(Clone, Debug)]
pub struct BatchWithNonce {
    /// Identifier chosen by the proposer, unique across nodes and restarts.
    pub nonce: u64,
    pub batch: Batch,
}

/// An error in decoding an entry. It means that a different release of the server wrote the entry. The cause
/// cannot be corruption, because the log and the transport verify checksums.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The entry is shorter than the nonce.
    #[error("log entry is too short ({0} bytes)")]
    TooShort(usize),
    #[error("cannot decode the batch in a log entry: {0}")]
    Batch(#[from] codec::Error),
}

/// Encodes an entry. Only the proposing node does this. The log, transport and followers reuse the bytes.
pub fn encode(nonce: u64, batch: &Batch) -> Bytes {
    let mut bytes = Vec::with_capacity(NONCE_BYTES + 1 + 16 + batch.proposals.len() * 128);
    bytes.extend_from_slice(&nonce.to_le_bytes());
    bytes.push(codec::FORMAT_VERSION);
    codec::encode_into(batch, &mut bytes);
    bytes.into()
}

/// Decodes an entry.
///
/// # Errors
/// Returns an [`Error`] for malformed input. Never panics.
pub fn decode(bytes: &[u8]) -> Result<BatchWithNonce, Error> {
    let (nonce, batch) = bytes.split_first_chunk::<NONCE_BYTES>().ok_or(Error::TooShort(bytes.len()))?;
    Ok(BatchWithNonce { nonce: u64::from_le_bytes(*nonce), batch: codec::decode(batch)? })
}

/// Encodes a batch that this node proposes.
pub fn to_payload(batch: &Arc<BatchWithNonce>) -> Payload {
    Payload::new(encode(batch.nonce, &batch.batch), batch)
}

/// Returns the batch in `payload`. Skips decoding if this node proposed the batch and still has it in memory.
///
/// # Errors
/// Fails if the bytes are not a valid batch.
pub fn from_payload(payload: &Payload) -> Result<Arc<BatchWithNonce>, Error> {
    payload.decoded().map_or_else(|| decode(&payload.bytes).map(Arc::new), Ok)
}

#[cfg(test)]
mod tests {
    use engine::command::{AdjustStock, Confirm, Pay, ProviderEvent, Purchase, PutProduct, Reserve};
    use engine::lane::{LaneTransfer, SharedProductState, SyncLane};
    use engine::saga::{PaymentParams, PaymentTaskReport, ProviderResult};
    use engine::{
        AdjustmentId, DurationMillis, IdempotencyFingerprint, Money, OrderId, PaymentMode, Proposal,
        RefundId, ReservationId, SaleTerms, UnixMillis,
    };

    use super::*;

    /// Returns maximum-size commands with long text fields or metadata.
    fn max_size_commands_with_long_text() -> [Command; 8] {
        let text = |length| "x".repeat(length);
        let refund_id = RefundId([255; 16]);
        let [_, Command::Reserve(reserve), ..] = max_size_commands() else {
            panic!("the second command is a reserve")
        };
        let params = PaymentParams {
            account: text(64).parse().expect("the longest account"),
            options: Default::default(),
            method: text(255).parse().expect("the longest card"),
            return_url: Some(text(2_048).parse().expect("the longest URL")),
        };
        let (reservation, order, buyer) = (reserve.reservation, reserve.order, Some(reserve.buyer.clone()));
        let event = ProviderEvent {
            event: text(255).parse().expect("the longest event"),
            reservation,
            intent: Some(text(255).parse().expect("the longest intent")),
            refund: Some(refund_id),
        };
        let reserve_without_reference = Reserve { reference: None, ..reserve.clone() };
        let metadata = (0..50).map(|key| (format!("{key:040}"), text(500))).collect();
        let metadata = engine::Metadata::new(metadata).expect("the largest metadata");
        let report = |result| {
            Command::ReportTask(PaymentTaskReport {
                reservation,
                attempt: u8::MAX,
                marks: Default::default(),
                last_seen_event: u64::MAX,
                result,
            })
        };
        [
            Command::Reserve(Reserve {
                metadata: engine::OmittedIfDefault(metadata),
                ..reserve_without_reference.clone()
            }),
            Command::Reserve(reserve_without_reference),
            Command::Pay(Box::new(Pay { reservation, buyer, order, params: params.clone() })),
            Command::Purchase(Box::new(Purchase { reserve, params })),
            Command::ProviderEvent(event),
            report(ProviderResult::ActionRequired(text(8_192).parse().expect("the longest action"))),
            report(ProviderResult::Created(text(255).parse().expect("the longest intent"))),
            report(ProviderResult::RefundCreated(refund_id, text(255).parse().expect("the longest refund"))),
        ]
    }

    fn max_size_commands() -> [Command; 6] {
        let text = |length| "x".repeat(length);
        let product = || text(64).parse().expect("the longest id");
        let buyer = || text(255).parse().expect("the longest id");
        let money = Money { amount: u64::MAX, currency: "usd".parse().expect("valid currency") };
        let terms = SaleTerms {
            name: text(200).parse().expect("the longest name"),
            price: money,
            stock: u64::MAX,
            max_per_buyer: u32::MAX,
            max_per_buyer_in_group: Some(u32::MAX),
            hold_duration: DurationMillis(u64::MAX),
            opens_at: UnixMillis(u64::MAX),
            closes_at: Some(UnixMillis(u64::MAX)),
            payment_mode: PaymentMode::External,
            lane_count: u16::MAX,
        };
        let shared_state = SharedProductState {
            cancellation_round: engine::OmittedIfDefault(u32::MAX),
            product: product(),
            sync_version: u64::MAX,
            terms: terms.clone(),
            details: Default::default(),
            revision: u64::MAX,
            paused: true,
            archived: true,
            created_at: UnixMillis(u64::MAX),
        };
        let put = PutProduct { product: product(), terms, if_revision: Some(u64::MAX) };
        let reserve = Reserve {
            reservation: ReservationId([255; 16]),
            order: OrderId([255; 16]),
            product: product(),
            buyer: buyer(),
            quantity: u32::MAX,
            metadata: Default::default(),
            reference: Some("語".repeat(255).parse().expect("the longest reference")),
            order_immediately: true,
            extras: Default::default(),
        };
        let confirm = Confirm {
            reservation: ReservationId([255; 16]),
            buyer: Some(buyer()),
            order: OrderId([255; 16]),
            payment: text(255).parse().expect("the longest reference"),
            paid: money,
            options: Default::default(),
        };
        let adjust = AdjustStock {
            id: AdjustmentId([255; 16]),
            product: product(),
            delta: i64::MIN,
            reason: text(200).parse().expect("the longest reason"),
        };
        let transfer =
            LaneTransfer { product: product(), from: 65_535, to: 65_535, number: u64::MAX, units: u64::MAX };
        [
            Command::PutProduct(Box::new(put)),
            Command::Reserve(reserve),
            Command::Confirm(confirm),
            Command::AdjustStock(adjust),
            Command::SyncLane(Box::new(SyncLane { lane: u16::MAX, shared_state })),
            Command::SendUnits(transfer),
        ]
    }

    #[test]
    fn weight_bounds_encoded_size() {
        for command in max_size_commands().into_iter().chain(max_size_commands_with_long_text()) {
            let key_fingerprint =
                Some(IdempotencyFingerprint { scope_hash: [255; 16], request_hash: [255; 16] });
            let proposal = Proposal { command, key_fingerprint, not_after: UnixMillis(u64::MAX) };
            let batch = Batch {
                now: UnixMillis(u64::MAX),
                state_machine_version: u16::MAX,
                proposals: vec![proposal],
            };
            let encoded_len = encode(u64::MAX, &batch).len();
            let command = &batch.proposals[0].command;
            assert!(
                encoded_len <= command_weight(command) * BYTES_PER_WEIGHT_UNIT,
                "{encoded_len} bytes: {command:?}"
            );
        }
    }

    #[test]
    fn entry_round_trips_and_truncated_entry_is_rejected() {
        let batch = Batch {
            now: UnixMillis(7),
            state_machine_version: 1,
            proposals: max_size_commands().map(Proposal::new).to_vec(),
        };
        let bytes = encode(42, &batch);
        let decoded = decode(&bytes).expect("valid entry");
        assert_eq!((decoded.nonce, decoded.batch), (42, batch));
        for length in 0..bytes.len() {
            assert!(decode(&bytes[..length]).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn payload_reuses_in_memory_batch_instead_of_decoding() {
        let subscribe = Command::Subscribe("shop".parse().expect("valid name"));
        let batch =
            Batch { now: UnixMillis(7), state_machine_version: 1, proposals: vec![Proposal::new(subscribe)] };
        let proposed = Arc::new(BatchWithNonce { nonce: 3, batch });
        let payload = to_payload(&proposed);
        assert!(Arc::ptr_eq(&from_payload(&payload).expect("batch is in flight"), &proposed));
        let original = Arc::unwrap_or_clone(proposed);
        let decoded = from_payload(&payload).expect("valid encoding");
        assert_eq!((decoded.nonce, &decoded.batch), (original.nonce, &original.batch));
        assert_eq!(payload, Payload::from(payload.bytes.clone()));
    }
}
