//! The format in which a backup downloads a shard's journal, one page at a time. Pages exist only during the
//! transfer and are not stored.

use std::io;

use bincode::{Decode, Encode};
use engine::{EventBlock, codec};

/// About 1 MiB of consecutive events, or a range of events that are no longer retained.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JournalPage {
    /// The sequence number of the last event that the page covers.
    pub last_sequence: u64,
    /// The sequence number up to which all event consumers, such as webhooks, have acknowledged the events.
    pub acknowledged_sequence: u64,
    /// Empty if the events up to `last_sequence` are no longer retained.
    pub blocks: Vec<EventBlock>,
}

impl JournalPage {
    /// Encodes the page, followed by its CRC-32C.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = codec::encode(self);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes a page whose first event must directly follow the sequence number `after`.
    ///
    /// # Errors
    /// Fails if the page is damaged, starts elsewhere, or extends past the sequence number `through`.
    pub fn from_bytes(bytes: &[u8], after: u64, through: u64) -> io::Result<JournalPage> {
        let invalid = |reason: &str| io::Error::new(io::ErrorKind::InvalidData, reason);
        let body = bytes.split_last_chunk().filter(|(body, crc)| crc32c::crc32c(body).to_le_bytes() == **crc);
        let (body, _) = body.ok_or_else(|| invalid("a page of events does not match its checksum"))?;
        let page: JournalPage = codec::decode(body).map_err(|error| invalid(&error.to_string()))?;
        let end = page.blocks.iter().try_fold(after, |end, block| {
            (block.is_well_formed() && block.first_sequence - 1 == end).then(|| block.last_sequence())
        });
        if after < page.last_sequence
            && page.last_sequence <= through
            && (page.blocks.is_empty() || end == Some(page.last_sequence))
        {
            Ok(page)
        } else {
            Err(invalid("a page has other events than the requested ones"))
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::UnixMillis;

    use super::*;

    /// Returns a page with the events 5 and 6.
    fn sample_page() -> JournalPage {
        let block = |first_sequence| EventBlock {
            first_sequence,
            event_count: 1,
            newest_event_at: UnixMillis(9),
            bytes: vec![1, 0, 0, 0, 7],
        };
        JournalPage { last_sequence: 6, acknowledged_sequence: 2, blocks: vec![block(5), block(6)] }
    }

    #[test]
    fn only_the_requested_range_is_accepted() {
        let bytes = sample_page().to_bytes();
        assert_eq!(JournalPage::from_bytes(&bytes, 4, 6).ok(), Some(sample_page()));
        for (after, through) in [(3, 6), (5, 6), (4, 5), (6, 9)] {
            assert!(JournalPage::from_bytes(&bytes, after, through).is_err(), "{after} to {through}");
        }
    }

    #[test]
    fn any_changed_byte_is_detected_and_never_panics() {
        let original = sample_page().to_bytes();
        for position in 0..original.len() {
            assert!(JournalPage::from_bytes(&original[..position], 4, 6).is_err());
            for mask in 1..=u8::MAX {
                let mut bytes = original.clone();
                bytes[position] ^= mask;
                assert!(JournalPage::from_bytes(&bytes, 4, 6).is_err(), "byte {position}, mask {mask}");
                // Recompute the checksum, so that the changed byte reaches the decoder.
                bytes.truncate(bytes.len() - 4);
                bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
                assert!(
                    JournalPage::from_bytes(&bytes, 4, 6)
                        .ok()
                        .is_none_or(|page| matches!(page.last_sequence, 5 | 6))
                );
            }
        }
    }
}
