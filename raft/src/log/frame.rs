//! Frame format of the write-ahead log. A frame is what one fsync makes durable: a header, records from any
//! shards, and zero padding to a page boundary.

use super::segment::PAGE_BYTES;

pub(super) const HEADER_BYTES: usize = 32;

const MAGIC: u32 = u32::from_le_bytes(*b"FRAM");

/// A frame header. Layout (little-endian): magic, record count, sequence number, body length, flags, body
/// checksum, header checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameHeader {
    /// Frame sequence number. Increases by one per frame, across segments.
    pub(super) sequence: u64,
    pub(super) record_count: u32,
    /// Total size of the records, excluding padding.
    pub(super) body_bytes: u32,
    /// Whether this is the first frame of its segment file. Such a frame starts with a summary of every
    /// shard's log state (checkpoint).
    pub(super) is_first_in_segment: bool,
    body_crc: u32,
}

impl FrameHeader {
    /// Decodes a header. Returns `None` unless `bytes` starts with a header that is valid under `seed`, the
    /// segment's checksum seed.
    pub(super) fn decode(bytes: &[u8], seed: u32) -> Option<FrameHeader> {
        let bytes: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        let read_u32 =
            |pos: usize| u32::from_le_bytes([bytes[pos], bytes[pos + 1], bytes[pos + 2], bytes[pos + 3]]);
        if read_u32(0) != MAGIC
            || read_u32(28) != crc32c::crc32c_append(seed, &bytes[..28])
            || read_u32(20) > 1
        {
            return None;
        }
        let sequence = u64::from(read_u32(8)) | u64::from(read_u32(12)) << 32;
        let is_first_in_segment = read_u32(20) == 1;
        Some(FrameHeader {
            sequence,
            record_count: read_u32(4),
            body_bytes: read_u32(16),
            is_first_in_segment,
            body_crc: read_u32(24),
        })
    }

    /// Returns the size of the frame, including header and padding.
    pub(super) fn frame_bytes(&self) -> u64 {
        (HEADER_BYTES as u64 + u64::from(self.body_bytes)).next_multiple_of(u64::from(PAGE_BYTES))
    }

    /// Returns `true` if the body checksum matches. `frame` must be [`FrameHeader::frame_bytes`] long.
    pub(super) fn is_body_intact(&self, frame: &[u8], seed: u32) -> bool {
        crc32c::crc32c_append(seed, &frame[HEADER_BYTES..]) == self.body_crc
    }
}

/// Returns the header checksum of a frame completed by [`seal`]. It covers the whole frame, because the
/// header contains the checksum of the body.
pub(super) fn header_checksum(frame: &[u8]) -> u32 {
    u32::from_le_bytes(frame[28..32].try_into().expect("four bytes"))
}

/// Pads the frame in `buffer` and fills in its header. `buffer` must contain space for the header, followed
/// by the records.
pub(super) fn seal(
    buffer: &mut Vec<u8>,
    sequence: u64,
    record_count: u32,
    is_first_in_segment: bool,
    seed: u32,
) {
    let body_bytes =
        u32::try_from(buffer.len() - HEADER_BYTES).expect("frame fits in a segment of at most 1 GiB");
    buffer.resize(buffer.len().next_multiple_of(PAGE_BYTES as usize), 0);
    let body_crc = crc32c::crc32c_append(seed, &buffer[HEADER_BYTES..]);
    buffer[0..4].copy_from_slice(&MAGIC.to_le_bytes());
    buffer[4..8].copy_from_slice(&record_count.to_le_bytes());
    buffer[8..16].copy_from_slice(&sequence.to_le_bytes());
    buffer[16..20].copy_from_slice(&body_bytes.to_le_bytes());
    buffer[20..24].copy_from_slice(&u32::from(is_first_in_segment).to_le_bytes());
    buffer[24..28].copy_from_slice(&body_crc.to_le_bytes());
    let header_crc = crc32c::crc32c_append(seed, &buffer[..28]);
    buffer[28..32].copy_from_slice(&header_crc.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed_frame() -> Vec<u8> {
        let mut buffer = vec![0; HEADER_BYTES];
        buffer.extend_from_slice(b"records");
        seal(&mut buffer, 7, 1, false, 99);
        buffer
    }

    #[test]
    fn frame_is_page_aligned_and_round_trips() {
        let frame = sealed_frame();
        assert_eq!(frame.len(), PAGE_BYTES as usize);
        let header = FrameHeader::decode(&frame, 99).expect("header is valid");
        assert_eq!((header.sequence, header.record_count, header.body_bytes), (7, 1, 7));
        assert!(header.is_body_intact(&frame, 99));
    }

    #[test]
    fn every_bit_flip_is_detected() {
        for bit in 0..sealed_frame().len() * 8 {
            let mut frame = sealed_frame();
            frame[bit / 8] ^= 1 << (bit % 8);
            assert!(
                !FrameHeader::decode(&frame, 99).is_some_and(|header| header.is_body_intact(&frame, 99)),
                "bit {bit}"
            );
        }
    }

    #[test]
    fn frame_from_another_segment_is_rejected() {
        assert_eq!(FrameHeader::decode(&sealed_frame(), 98), None);
    }
}
