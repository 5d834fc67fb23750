//! The frame format: magic bytes, payload length, frame number and checksum, followed by the entries of one
//! sync as JSON lines.

use crate::book::Entry;

/// Name and version of the file format.
pub(super) const HEADER: &[u8; 8] = b"FSSIML01";
pub(super) const HEAD: usize = 20;
pub(super) const PAYLOAD_MAX: usize = 64 << 20;
const MARK: [u8; 4] = [0xf1, 0xa5, 0x5a, 0x1e];

/// Appends a frame that contains `payload` to `out`.
pub(super) fn encode(number: u64, payload: &[u8], out: &mut Vec<u8>) {
    let length = u32::try_from(payload.len()).expect("payloads are bounded far below 4 GiB");
    out.extend_from_slice(&MARK);
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(&number.to_le_bytes());
    out.extend_from_slice(&checksum(length, number, payload).to_le_bytes());
    out.extend_from_slice(payload);
}

/// Returns the payload if `bytes` starts with a valid frame that has this number.
pub(super) fn decode(bytes: &[u8], number: u64) -> Option<&[u8]> {
    let (found, payload) = any(bytes)?;
    (found == number).then_some(payload)
}

/// Returns whether `bytes` contains, at any offset, a valid frame numbered higher than `number`.
pub(super) fn has_later(bytes: &[u8], number: u64) -> bool {
    let marks = bytes.windows(MARK.len()).enumerate().filter(|(_, window)| *window == MARK);
    marks.filter_map(|(at, _)| any(bytes.get(at..)?)).any(|(found, _)| found > number)
}

fn any(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (head, rest) = bytes.split_at_checked(HEAD)?;
    let (mark, head) = head.split_at_checked(4)?;
    let (length, head) = head.split_first_chunk::<4>()?;
    let (number, head) = head.split_first_chunk::<8>()?;
    let (sum, _) = head.split_first_chunk::<4>()?;
    let (length, number) = (u32::from_le_bytes(*length), u64::from_le_bytes(*number));
    let size = usize::try_from(length).ok().filter(|size| *size <= PAYLOAD_MAX)?;
    let payload = rest.get(..size)?;
    let whole = mark == MARK && u32::from_le_bytes(*sum) == checksum(length, number, payload);
    whole.then_some((number, payload))
}

fn checksum(length: u32, number: u64, payload: &[u8]) -> u32 {
    let sum = crc32c::crc32c(&length.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c_append(sum, &number.to_le_bytes()), payload)
}

/// Parses the entries in a payload.
pub(super) fn entries(payload: &[u8]) -> Result<Vec<Entry>, String> {
    let lines = payload.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_slice(line).map_err(|error| error.to_string())).collect()
}
