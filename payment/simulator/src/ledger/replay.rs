//! Replays a ledger up to its end or its torn tail.

use std::path::Path;

use super::error::LedgerError;
use super::frame::{self, FILE_HEADER, FRAME_HEADER_LEN};
use crate::store::LedgerEntry;

/// The position at which appending resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LedgerEnd {
    /// Length of the valid prefix of the file.
    pub(super) length: u64,
    /// The number of the next frame.
    pub(super) next_frame: u64,
}

/// Passes each entry to `on_entry` and returns the end of the valid data.
pub(super) fn replay(
    path: &Path,
    bytes: &[u8],
    mut on_entry: impl FnMut(LedgerEntry) -> Result<(), LedgerError>,
) -> Result<LedgerEnd, LedgerError> {
    let corrupt = |offset: usize, reason: String| LedgerError::Corrupt {
        path: path.to_owned(),
        offset: u64::try_from(offset).unwrap_or(u64::MAX),
        reason,
    };
    let (mut offset, mut next_frame) = (FILE_HEADER.len(), 1);
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        let Some(payload) = frame::decode(rest, next_frame) else {
            if frame::has_later_frame(rest, next_frame) {
                return Err(corrupt(offset, "invalid frame followed by a valid one".into()));
            }
            tracing::warn!(path = %path.display(), offset, "truncating the ledger's torn tail, which was never acknowledged");
            break;
        };
        for entry in frame::parse_entries(payload).map_err(|reason| corrupt(offset, reason))? {
            on_entry(entry)?;
        }
        offset += FRAME_HEADER_LEN + payload.len();
        next_frame += 1;
    }
    Ok(LedgerEnd { length: u64::try_from(offset).unwrap_or(u64::MAX), next_frame })
}
