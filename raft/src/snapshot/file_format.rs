//! Snapshot file format. All integers are little-endian. The numbers in parentheses are sizes in bytes.
//!
//! - Header: magic (8 bytes), format (4), shard (2), zero (2), metadata length (4), metadata, checksum (4).
//! - Chunks: 64 KiB of content (the last may be shorter), each followed by its checksum (4).
//! - Footer: magic (8), content length (8), checksum of all chunk checksums (4), checksum (4).
//!
//! The header checksum seeds all other checksums, and a chunk's checksum also covers its number, so a
//! misplaced chunk fails verification.

use primitives::{ShardId, codec};

use crate::types::SnapshotMeta;
use crate::wire_types;

/// The format version that is written, and the newest that can be read.
pub(super) const FORMAT_VERSION: u32 = 1;
/// Content bytes per chunk.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
pub(super) const CHECKSUM_BYTES: usize = 4;
pub(super) const FOOTER_BYTES: usize = 24;
/// Size of the fixed part of the header, before the metadata.
pub(super) const HEADER_PREFIX_BYTES: usize = 20;
/// Maximum metadata size, enough for a membership of thousands of nodes.
pub(super) const META_BYTES_MAX: usize = 1 << 20;

const MAGIC: [u8; 8] = *b"FLASHSNP";
const FOOTER_MAGIC: [u8; 8] = *b"FLASHEND";

/// Returns the encoded header and its checksum, which seeds all other checksums.
pub(super) fn encode_header(shard: ShardId, meta: &SnapshotMeta) -> (Vec<u8>, u32) {
    let meta = codec::encode(&wire_types::SnapshotMeta::from(meta));
    let meta_len = u32::try_from(meta.len()).expect("metadata is smaller than 4 GiB");
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    bytes.extend_from_slice(&shard.0.to_le_bytes());
    bytes.extend_from_slice(&[0; 2]);
    bytes.extend_from_slice(&meta_len.to_le_bytes());
    bytes.extend_from_slice(&meta);
    let crc = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&crc.to_le_bytes());
    (bytes, crc)
}

#[derive(Debug)]
pub(super) enum FileFormatError {
    UnknownFormat(u32),
    Corrupt(&'static str),
}

/// Returns the total header length, given its first [`HEADER_PREFIX_BYTES`] bytes.
pub(super) fn header_len(prefix: &[u8; HEADER_PREFIX_BYTES]) -> Result<usize, FileFormatError> {
    if prefix[..8] != MAGIC {
        return Err(FileFormatError::Corrupt("not a snapshot file"));
    }
    let read_u32 =
        |pos: usize| u32::from_le_bytes([prefix[pos], prefix[pos + 1], prefix[pos + 2], prefix[pos + 3]]);
    let meta_len = read_u32(16) as usize;
    if read_u32(8) != FORMAT_VERSION {
        return Err(FileFormatError::UnknownFormat(read_u32(8)));
    }
    if meta_len > META_BYTES_MAX {
        return Err(FileFormatError::Corrupt("header length exceeds the maximum"));
    }
    Ok(HEADER_PREFIX_BYTES + meta_len + CHECKSUM_BYTES)
}

/// Decodes a complete header into its shard, metadata and checksum.
pub(super) fn decode_header(header: &[u8]) -> Result<(ShardId, SnapshotMeta, u32), FileFormatError> {
    let (checksummed_bytes, stored_crc) = header.split_at(header.len() - CHECKSUM_BYTES);
    let crc = crc32c::crc32c(checksummed_bytes);
    if crc.to_le_bytes() != *stored_crc {
        return Err(FileFormatError::Corrupt("header checksum mismatch"));
    }
    let shard = ShardId(u16::from_le_bytes([checksummed_bytes[12], checksummed_bytes[13]]));
    let decoded: wire_types::SnapshotMeta = codec::decode(&checksummed_bytes[HEADER_PREFIX_BYTES..])
        .map_err(|_| FileFormatError::Corrupt("cannot decode metadata"))?;
    let meta = decoded.try_into().map_err(|_| FileFormatError::Corrupt("invalid membership"))?;
    Ok((shard, meta, crc))
}

pub(super) fn chunk_checksum(header_crc: u32, chunk_number: u64, content: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(header_crc, &chunk_number.to_le_bytes()), content)
}

pub(super) fn encode_footer(header_crc: u32, content_bytes: u64, all_chunks_crc: u32) -> Vec<u8> {
    let mut bytes = FOOTER_MAGIC.to_vec();
    bytes.extend_from_slice(&content_bytes.to_le_bytes());
    bytes.extend_from_slice(&all_chunks_crc.to_le_bytes());
    bytes.extend_from_slice(&crc32c::crc32c_append(header_crc, &bytes).to_le_bytes());
    bytes
}

/// Decodes a footer into the content length and the checksum of all chunk checksums.
pub(super) fn decode_footer(
    header_crc: u32,
    footer: &[u8; FOOTER_BYTES],
) -> Result<(u64, u32), FileFormatError> {
    let checksum = crc32c::crc32c_append(header_crc, &footer[..20]);
    if footer[..8] != FOOTER_MAGIC || checksum.to_le_bytes() != footer[20..] {
        return Err(FileFormatError::Corrupt("footer checksum mismatch"));
    }
    let content_bytes = u64::from_le_bytes(footer[8..16].try_into().expect("eight bytes"));
    let all_chunks_crc = u32::from_le_bytes(footer[16..20].try_into().expect("four bytes"));
    Ok((content_bytes, all_chunks_crc))
}

/// Returns the size of `content_bytes` of content plus its chunk checksums, or `None` on overflow.
pub(super) fn len_with_checksums(content_bytes: u64) -> Option<u64> {
    let chunk_count = content_bytes.div_ceil(CHUNK_BYTES as u64);
    content_bytes.checked_add(chunk_count.checked_mul(CHECKSUM_BYTES as u64)?)
}

/// Returns the offset of chunk `chunk_number` relative to the first chunk.
pub(super) fn chunk_offset(chunk_number: u64) -> u64 {
    chunk_number * (CHUNK_BYTES + CHECKSUM_BYTES) as u64
}
