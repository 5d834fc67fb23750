//! A frame is a batch of ledger entries that is written and synced together. Layout: magic bytes, payload
//! length, frame number, checksum, then the entries as JSON lines.

use crate::store::LedgerEntry;

/// Name and version of the file format.
pub(super) const FILE_HEADER: &[u8; 8] = b"FSSIML01";
pub(super) const FRAME_HEADER_BYTES: usize = 20;
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 << 20;
const FRAME_MAGIC: [u8; 4] = [0xf1, 0xa5, 0x5a, 0x1e];

pub(super) fn encode(number: u64, payload: &[u8], out: &mut Vec<u8>) {
    let length = u32::try_from(payload.len()).expect("payloads are bounded far below 4 GiB");
    out.extend_from_slice(&FRAME_MAGIC);
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(&number.to_le_bytes());
    out.extend_from_slice(&checksum(length, number, payload).to_le_bytes());
    out.extend_from_slice(payload);
}

/// Returns the payload if `bytes` starts with a valid frame that has this number.
pub(super) fn decode(bytes: &[u8], number: u64) -> Option<&[u8]> {
    let (actual_number, payload) = parse_frame(bytes)?;
    (actual_number == number).then_some(payload)
}

/// Returns whether `bytes` contains, at any offset, a valid frame numbered higher than `number`.
pub(super) fn has_later_frame(bytes: &[u8], number: u64) -> bool {
    let candidates =
        bytes.windows(FRAME_MAGIC.len()).enumerate().filter(|(_, window)| *window == FRAME_MAGIC);
    candidates
        .filter_map(|(offset, _)| parse_frame(bytes.get(offset..)?))
        .any(|(candidate, _)| candidate > number)
}

fn parse_frame(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (header, rest) = bytes.split_at_checked(FRAME_HEADER_BYTES)?;
    let (magic, header) = header.split_at_checked(4)?;
    let (length, header) = header.split_first_chunk::<4>()?;
    let (number, header) = header.split_first_chunk::<8>()?;
    let (crc, _) = header.split_first_chunk::<4>()?;
    let length = u32::from_le_bytes(*length);
    let number = u64::from_le_bytes(*number);
    let size = usize::try_from(length).ok().filter(|size| *size <= PAYLOAD_BYTES_MAX)?;
    let payload = rest.get(..size)?;
    let is_valid = magic == FRAME_MAGIC && u32::from_le_bytes(*crc) == checksum(length, number, payload);
    is_valid.then_some((number, payload))
}

fn checksum(length: u32, number: u64, payload: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&length.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(crc, &number.to_le_bytes()), payload)
}

pub(super) fn parse_entries(payload: &[u8]) -> Result<Vec<LedgerEntry>, String> {
    let lines = payload.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_slice(line).map_err(|error| error.to_string())).collect()
}
