//! The names and layout of archive files, which hold orders that were moved out of memory. All integers are
//! little-endian.
//!
//! | Part | Content |
//! |---|---|
//! | Table | Magic and format (8 bytes), position count (2), end offset of each record (4 each), CRC-32C (4) |
//! | Each record | CRC-32C of the order (4), the encoded order. An empty position has no bytes. |
//!
//! A position is an order's index in its file. Fetching one order takes only two reads: the table and the
//! record. The table's size is known in advance, because the shard's manifest (its in-memory list of archive
//! files) also stores the position count.

use std::io;
use std::ops::Range;

use engine::archive::{ArchiveFile, ArchiveFileId, ArchiveTotals, ArchivedOrder};
use engine::codec;
use engine::limits::ARCHIVE_FILE_BYTES;
use sha2::{Digest, Sha256};

const MAGIC: &[u8; 8] = b"FSORDER1";
const POSITION_COUNT_BYTES: usize = 2;
const CRC_BYTES: usize = 4;
const OFFSET_BYTES: usize = 4;
/// Maximum size of a file. It exceeds the target size [`ARCHIVE_FILE_BYTES`] to leave room for the table, the
/// checksums and the last order, which may cross the target.
pub(super) const FILE_BYTES_MAX: usize = 4 * ARCHIVE_FILE_BYTES;

/// The orders of a file, by position.
pub(super) type FileOrders = Vec<Option<ArchivedOrder>>;

/// Returns `NUMBER-VERSION-CHECKSUM.orders`.
pub fn file_name(id: ArchiveFileId) -> String {
    format!("{}-{}-{:032x}.orders", id.number, id.version, u128::from_be_bytes(id.checksum))
}

/// The inverse of [`file_name`].
pub fn parse_file_name(name: &str) -> Option<ArchiveFileId> {
    let mut parts = name.strip_suffix(".orders")?.split('-');
    let number = parts.next()?.parse().ok()?;
    let version = parts.next()?.parse().ok()?;
    let checksum = u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes();
    Some(ArchiveFileId { number, version, checksum }).filter(|&id| file_name(id) == name)
}

pub(crate) fn checksum(bytes: &[u8]) -> [u8; 16] {
    *Sha256::digest(bytes).first_chunk().expect("SHA-256 has 32 bytes")
}

pub(super) fn verify_checksum(id: ArchiveFileId, bytes: &[u8]) -> io::Result<()> {
    if checksum(bytes) == id.checksum {
        Ok(())
    } else {
        Err(corruption_error("the file does not match its checksum"))
    }
}

pub(crate) fn encode<'a>(orders: impl ExactSizeIterator<Item = Option<&'a ArchivedOrder>>) -> Vec<u8> {
    let records_start = offset_table_bytes(orders.len());
    let mut bytes = MAGIC.to_vec();
    let mut records = Vec::new();
    bytes.extend(u16::try_from(orders.len()).expect("a file has a few thousand orders").to_le_bytes());
    for order in orders {
        if let Some(encoded) = order.map(codec::encode) {
            records.extend(crc32c::crc32c(&encoded).to_le_bytes());
            records.extend(encoded);
        }
        let end = u32::try_from(records_start + records.len()).expect("a file has about a megabyte");
        bytes.extend(end.to_le_bytes());
    }
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes.extend(records);
    bytes
}

/// Decodes a whole file, and verifies it against the checksum and totals in `file`. The result can include
/// orders that were restored (moved back into memory), because they stay in the file until it is rewritten.
pub(crate) fn decode(file: &ArchiveFile, bytes: &[u8]) -> io::Result<FileOrders> {
    verify_checksum(file.id, bytes)?;
    let orders = decode_without_manifest(bytes)?;
    if ArchiveTotals::from_orders(unrestored_orders(file, &orders).map(|(_, order)| order)) != file.totals {
        return Err(corruption_error("the orders do not add up to the totals in the shard's state"));
    }
    Ok(orders)
}

/// Decodes a whole file without comparing it with the checksum and totals in the shard's manifest.
pub(crate) fn decode_without_manifest(bytes: &[u8]) -> io::Result<FileOrders> {
    let too_short = || corruption_error("the file is too short");
    let position_count_bytes =
        bytes.get(MAGIC.len()..).and_then(<[u8]>::first_chunk).ok_or_else(too_short)?;
    let slice = |range: Range<usize>| bytes.get(range).ok_or_else(too_short);
    let table =
        decode_offset_table(slice(0..offset_table_bytes(u16::from_le_bytes(*position_count_bytes).into()))?)?;
    let record = |range: Range<usize>| (!range.is_empty()).then(|| decode_record(slice(range)?)).transpose();
    table.into_iter().map(record).collect()
}

/// Iterates over the orders that were not restored, with their positions.
pub(crate) fn unrestored_orders<'a>(
    file: &ArchiveFile,
    orders: &'a FileOrders,
) -> impl Iterator<Item = (u16, &'a ArchivedOrder)> {
    let positions = (0..file.position_count)
        .zip(orders)
        .filter(|(position, _)| !file.restored_positions.contains(position));
    positions.filter_map(|(position, order)| Some((position, order.as_ref()?)))
}

pub(super) fn offset_table_bytes(position_count: usize) -> usize {
    MAGIC.len() + POSITION_COUNT_BYTES + position_count * OFFSET_BYTES + CRC_BYTES
}

/// Returns the byte range of each position's record.
pub(super) fn decode_offset_table(bytes: &[u8]) -> io::Result<Vec<Range<usize>>> {
    let table = bytes.split_last_chunk().filter(|(table, crc)| crc32c::crc32c(table).to_le_bytes() == **crc);
    let (table, _) = table.ok_or_else(|| corruption_error("the offset table does not match its checksum"))?;
    let offsets = table.strip_prefix(MAGIC).and_then(|rest| rest.get(POSITION_COUNT_BYTES..));
    let offsets = offsets.ok_or_else(|| corruption_error("the file has an unknown format"))?;
    let mut previous_end = bytes.len();
    let ranges = offsets.as_chunks::<OFFSET_BYTES>().0.iter().map(|end| {
        let end = u32::from_le_bytes(*end) as usize;
        let start = std::mem::replace(&mut previous_end, end);
        let is_valid = (start..=FILE_BYTES_MAX).contains(&end);
        if is_valid { Ok(start..end) } else { Err(corruption_error("an offset is out of range")) }
    });
    ranges.collect()
}

pub(super) fn decode_record(bytes: &[u8]) -> io::Result<ArchivedOrder> {
    let record =
        bytes.split_first_chunk().filter(|(crc, order)| crc32c::crc32c(order).to_le_bytes() == **crc);
    let (_, order) = record.ok_or_else(|| corruption_error("an order does not match its checksum"))?;
    codec::decode(order).map_err(|error| corruption_error(&error.to_string()))
}

pub(super) fn corruption_error(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
