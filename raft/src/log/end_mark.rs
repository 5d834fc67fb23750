//! The end mark, a page that says that no frame has been written at its position.
//!
//! Without it, a last frame that the disk has zeroed or garbled would look like space that was never used. Each
//! frame is written together with the mark that follows it, and a new segment starts with one. The next frame
//! overwrites the mark, so a mark that is still there proves that this frame's sync never returned.
//!
//! Releases up to 0.5.0 write no marks, and take one for unused space.

use super::error::Error;
use super::segment::{PAGE_BYTES, Segment};

const MAGIC: [u8; 8] = *b"FLASHEND";
const ENCODED_BYTES: usize = 12;

/// Layout (little-endian): magic (8 bytes), checksum of the offset (4). The segment's seed invalidates the marks
/// that are left in a recycled file.
fn encode(checksum_seed: u32, offset: u32) -> [u8; ENCODED_BYTES] {
    let checksum = crc32c::crc32c_append(checksum_seed, &offset.to_le_bytes());

    let mut bytes = [0; ENCODED_BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Appends the page that belongs at `offset` of a segment.
pub(super) fn append(buffer: &mut Vec<u8>, checksum_seed: u32, offset: u32) {
    debug_assert!(offset.is_multiple_of(PAGE_BYTES), "a mark is where a frame can start");
    debug_assert!(buffer.len().is_multiple_of(PAGE_BYTES as usize), "a mark has a page of its own");

    let end = buffer.len() + PAGE_BYTES as usize;
    buffer.extend_from_slice(&encode(checksum_seed, offset));
    buffer.resize(end, 0);
}

pub(super) fn is_at(segment: &Segment, offset: u32) -> Result<bool, Error> {
    let mut bytes = [0; ENCODED_BYTES];
    segment.file.read_at(offset.into(), &mut bytes).map_err(Error::io("read", &segment.path))?;
    Ok(bytes == encode(segment.checksum_seed, offset))
}

/// Durably writes a mark over whatever is at `offset`.
pub(super) fn write(segment: &Segment, offset: u32) -> Result<(), Error> {
    let mut page = Vec::new();
    append(&mut page, segment.checksum_seed, offset);

    segment.file.write_at(offset.into(), &page).map_err(Error::write("write", &segment.path))?;
    segment.file.sync().map_err(Error::sync(&segment.path))
}
