//! Write-ahead log records and their encoding. Each record describes one change to one shard's log.
//!
//! Layout (little-endian): kind (1 byte), zero (1), shard (2), body length (4), checksum (4), body. Records
//! are written in batches called frames. Each record has its own checksum, so it can be verified without
//! reading its whole frame. The checksum covers the rest of the record, and its seed differs per segment
//! file.

use bytes::Bytes;
use openraft::EntryPayload;
use primitives::{ShardId, codec};

use super::checkpoint::Checkpoint;
use crate::types::{Entry, LeaderId, LogId, Payload, Vote};
use crate::wire_types::{InvalidMembership, Membership, RaftMembership};

pub(super) const HEADER_BYTES: usize = 12;

/// Flag in the kind byte for an entry copied out of an older segment.
const RELOCATED_FLAG: u8 = 0x80;

const KIND_VOTE: u8 = 1;
const KIND_COMMITTED: u8 = 2;
const KIND_BLANK: u8 = 3;
const KIND_NORMAL: u8 = 4;
const KIND_MEMBERSHIP: u8 = 5;
const KIND_TRUNCATE_AFTER: u8 = 6;
const KIND_PURGE: u8 = 7;
const KIND_CHECKPOINT: u8 = 8;
const KIND_RESET: u8 = 9;

/// One change in a shard's ordered record stream.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum WalRecord {
    Vote(Vote),
    Committed(Option<LogId>),
    /// A new entry at the end of the log.
    Append(Entry),
    /// A copy of an existing entry, written so that its old segment can be freed.
    Relocated(Entry),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
    Checkpoint(Checkpoint),
    /// Removes everything but the vote, because the replica was deleted.
    Reset,
}

/// Why bytes are not a valid record.
///
/// The first three variants mean that the bytes are damaged. The others are found after the checksum has
/// matched, so the record was written that way, by a bug or by a version with another format.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("truncated record header")]
    TruncatedHeader,
    #[error("record length is {record_bytes} bytes, but only {remaining_bytes} remain")]
    TruncatedRecord { record_bytes: usize, remaining_bytes: usize },
    #[error("record checksum mismatch")]
    ChecksumMismatch,
    #[error("unknown record kind {kind}")]
    UnknownKind { kind: u8 },
    #[error("truncated record body")]
    TruncatedBody,
    #[error("{bytes} trailing bytes in record")]
    TrailingBytes { bytes: usize },
    #[error("invalid entry of kind {kind} with {payload_bytes} payload bytes")]
    InvalidEntry { kind: u8, payload_bytes: usize },
    #[error(transparent)]
    InvalidValue(#[from] codec::Error),
    #[error(transparent)]
    InvalidMembership(#[from] InvalidMembership),
}

impl WalRecord {
    fn kind(&self) -> u8 {
        let entry_kind = |entry: &Entry| match entry.payload {
            EntryPayload::Blank => KIND_BLANK,
            EntryPayload::Normal(_) => KIND_NORMAL,
            EntryPayload::Membership(_) => KIND_MEMBERSHIP,
        };
        match self {
            WalRecord::Vote(_) => KIND_VOTE,
            WalRecord::Committed(_) => KIND_COMMITTED,
            WalRecord::Append(entry) => entry_kind(entry),
            WalRecord::Relocated(entry) => entry_kind(entry) | RELOCATED_FLAG,
            WalRecord::TruncateAfter(_) => KIND_TRUNCATE_AFTER,
            WalRecord::Purge(_) => KIND_PURGE,
            WalRecord::Checkpoint(_) => KIND_CHECKPOINT,
            WalRecord::Reset => KIND_RESET,
        }
    }

    /// Appends the encoded record to `buffer`. An entry's payload is copied once and not re-encoded.
    pub(super) fn encode(&self, shard: ShardId, checksum_seed: u32, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        buffer.extend_from_slice(&[self.kind(), 0]);
        buffer.extend_from_slice(&shard.0.to_le_bytes());
        buffer.extend_from_slice(&[0; 8]);
        self.encode_body(buffer);

        // The header's length and checksum depend on the body, so they are filled in afterwards.
        let body_len = buffer.len() - start - HEADER_BYTES;
        let body_len = u32::try_from(body_len).expect("record fits in a segment of at most 1 GiB");
        buffer[start + 4..start + 8].copy_from_slice(&body_len.to_le_bytes());
        let crc = checksum(checksum_seed, &buffer[start..]);
        buffer[start + 8..start + 12].copy_from_slice(&crc.to_le_bytes());
    }

    fn encode_body(&self, buffer: &mut Vec<u8>) {
        match self {
            WalRecord::Vote(vote) => {
                encode_leader_id(vote.leader_id, buffer);
                buffer.push(vote.committed.into());
            }
            WalRecord::Committed(id) | WalRecord::TruncateAfter(id) => {
                if let Some(id) = id {
                    encode_log_id(*id, buffer);
                }
            }
            WalRecord::Purge(last) => encode_log_id(*last, buffer),
            WalRecord::Append(entry) | WalRecord::Relocated(entry) => encode_entry(entry, buffer),
            WalRecord::Checkpoint(checkpoint) => buffer.extend_from_slice(&codec::encode(checkpoint)),
            WalRecord::Reset => {}
        }
    }

    /// Decodes the record at the start of `bytes`. Returns its shard, the record and its encoded length.
    ///
    /// # Errors
    /// Returns the reason if the record is invalid. No input causes a panic.
    pub(super) fn decode(
        bytes: &Bytes,
        checksum_seed: u32,
    ) -> Result<(ShardId, WalRecord, usize), DecodeError> {
        let len = WalRecord::encoded_bytes(bytes).ok_or(DecodeError::TruncatedHeader)?;
        let header = &bytes[..HEADER_BYTES];
        if len > bytes.len() {
            return Err(DecodeError::TruncatedRecord { record_bytes: len, remaining_bytes: bytes.len() });
        }
        if checksum(checksum_seed, &bytes[..len]).to_le_bytes() != header[8..12] {
            return Err(DecodeError::ChecksumMismatch);
        }

        let shard = ShardId(u16::from_le_bytes([header[2], header[3]]));
        let record = decode_body(header[0], bytes.slice(HEADER_BYTES..len))?;
        Ok((shard, record, len))
    }

    /// Returns the size that the record header at the start of `bytes` states, without verifying it.
    pub(super) fn encoded_bytes(bytes: &[u8]) -> Option<usize> {
        let header: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        Some(HEADER_BYTES + u32::from_le_bytes([header[4], header[5], header[6], header[7]]) as usize)
    }
}

fn checksum(seed: u32, record: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(seed, &record[..8]), &record[HEADER_BYTES..])
}

fn decode_body(kind: u8, mut body: Bytes) -> Result<WalRecord, DecodeError> {
    let record = match kind {
        KIND_VOTE => {
            let leader_id = decode_leader_id(&mut body)?;
            WalRecord::Vote(Vote { leader_id, committed: take_bytes::<1>(&mut body)? == [1] })
        }
        KIND_COMMITTED => WalRecord::Committed(decode_optional_log_id(&mut body)?),
        KIND_TRUNCATE_AFTER => WalRecord::TruncateAfter(decode_optional_log_id(&mut body)?),
        KIND_PURGE => WalRecord::Purge(decode_log_id(&mut body)?),
        KIND_RESET => WalRecord::Reset,
        KIND_BLANK | KIND_NORMAL | KIND_MEMBERSHIP => WalRecord::Append(decode_entry(kind, &mut body)?),
        KIND_CHECKPOINT => {
            let encoded = body.split_to(body.len());
            WalRecord::Checkpoint(codec::decode(&encoded)?)
        }
        _ if kind & RELOCATED_FLAG != 0 => {
            WalRecord::Relocated(decode_entry(kind & !RELOCATED_FLAG, &mut body)?)
        }
        _ => return Err(DecodeError::UnknownKind { kind }),
    };
    if body.is_empty() { Ok(record) } else { Err(DecodeError::TrailingBytes { bytes: body.len() }) }
}

/// Returns `true` if `bytes` is a kind byte followed by a valid record body of that kind.
#[cfg(feature = "fuzzing")]
pub(crate) fn is_valid_body(bytes: &Bytes) -> bool {
    bytes.first().is_some_and(|&kind| decode_body(kind, bytes.slice(1..)).is_ok())
}

fn encode_entry(entry: &Entry, buffer: &mut Vec<u8>) {
    encode_log_id(entry.log_id, buffer);
    match &entry.payload {
        EntryPayload::Blank => {}
        EntryPayload::Normal(payload) => buffer.extend_from_slice(&payload.bytes),
        EntryPayload::Membership(membership) => {
            buffer.extend_from_slice(&codec::encode(&Membership::from(membership)));
        }
    }
}

fn decode_entry(kind: u8, body: &mut Bytes) -> Result<Entry, DecodeError> {
    let log_id = decode_log_id(body)?;
    let rest = body.split_to(body.len());
    let payload = match kind {
        KIND_BLANK if rest.is_empty() => EntryPayload::Blank,
        KIND_NORMAL => EntryPayload::Normal(Payload::from(rest)),
        KIND_MEMBERSHIP => {
            let decoded: Membership = codec::decode(&rest)?;
            EntryPayload::Membership(RaftMembership::try_from(decoded)?)
        }
        _ => return Err(DecodeError::InvalidEntry { kind, payload_bytes: rest.len() }),
    };
    Ok(Entry { log_id, payload })
}

fn encode_leader_id(leader: LeaderId, buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&leader.term.to_le_bytes());
    buffer.extend_from_slice(&leader.node_id.to_le_bytes());
}

fn decode_leader_id(body: &mut Bytes) -> Result<LeaderId, DecodeError> {
    let term = u64::from_le_bytes(take_bytes(body)?);
    Ok(LeaderId { term, node_id: u64::from_le_bytes(take_bytes(body)?) })
}

fn encode_log_id(id: LogId, buffer: &mut Vec<u8>) {
    encode_leader_id(id.leader_id, buffer);
    buffer.extend_from_slice(&id.index.to_le_bytes());
}

fn decode_log_id(body: &mut Bytes) -> Result<LogId, DecodeError> {
    let leader_id = decode_leader_id(body)?;
    Ok(LogId { leader_id, index: u64::from_le_bytes(take_bytes(body)?) })
}

fn decode_optional_log_id(body: &mut Bytes) -> Result<Option<LogId>, DecodeError> {
    if body.is_empty() { Ok(None) } else { decode_log_id(body).map(Some) }
}

fn take_bytes<const N: usize>(body: &mut Bytes) -> Result<[u8; N], DecodeError> {
    let taken = *body.first_chunk().ok_or(DecodeError::TruncatedBody)?;
    bytes::Buf::advance(body, N);
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pins the encoding of `WalRecord::Reset`, which the sample log in `tests/samples` does not contain.
    #[test]
    fn reset_encoding_is_stable() {
        let stored = Bytes::from_static(b"\x09\x00\x01\x02\x00\x00\x00\x00\x32\x7a\x64\xe2");
        let mut encoded = Vec::new();
        WalRecord::Reset.encode(ShardId(513), 7, &mut encoded);
        assert_eq!(stored, encoded);
        assert_eq!(WalRecord::decode(&stored, 7), Ok((ShardId(513), WalRecord::Reset, HEADER_BYTES)));
    }
}
