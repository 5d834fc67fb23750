//! Opens and replays the ledger, which is the Stripe simulator's write-ahead log. An incomplete last write is
//! truncated.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;

use super::error::LedgerError;
use super::frame::{self, FILE_HEADER, FRAME_HEADER_BYTES};
use super::writer::Ledger;
use crate::store::LedgerEntry;

const FILE_NAME: &str = "ledger";

/// Opens the ledger in `directory`, passes each entry to `on_entry` and starts the writer.
pub(crate) fn open(
    directory: &Path,
    on_entry: impl FnMut(LedgerEntry) -> Result<(), LedgerError>,
) -> Result<Ledger, LedgerError> {
    fs::create_dir_all(directory).map_err(LedgerError::io("create directory", directory))?;
    let path = directory.join(FILE_NAME);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(LedgerError::io("open", &path))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(LedgerError::InUse { path }),
        Err(TryLockError::Error(source)) => return Err(LedgerError::io("lock", &path)(source)),
    }

    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(LedgerError::io("read", &path))?;
    if bytes.len() < FILE_HEADER.len() && FILE_HEADER.starts_with(&bytes) {
        write_file_header(&mut file, directory, &path)?;
        bytes = FILE_HEADER.to_vec();
    }
    if !bytes.starts_with(FILE_HEADER) {
        return Err(LedgerError::UnknownFormat { path });
    }

    let (valid_length, next_frame_number) = replay(&path, &bytes, on_entry)?;
    file.set_len(valid_length).map_err(LedgerError::io("truncate", &path))?;
    file.sync_all().map_err(LedgerError::io("sync", &path))?;
    file.seek(SeekFrom::Start(valid_length)).map_err(LedgerError::io("write to", &path))?;

    Ledger::start(file, next_frame_number, path.clone())
        .map_err(LedgerError::io("start the writer for", &path))
}

/// Writes the file header to a new ledger, or to a ledger whose first write was torn.
fn write_file_header(file: &mut File, directory: &Path, path: &Path) -> Result<(), LedgerError> {
    file.set_len(0).map_err(LedgerError::io("truncate", path))?;
    file.seek(SeekFrom::Start(0)).map_err(LedgerError::io("write to", path))?;
    file.write_all(FILE_HEADER).map_err(LedgerError::io("write to", path))?;
    file.sync_all().map_err(LedgerError::io("sync", path))?;
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.map_err(LedgerError::io("sync directory", directory))
}

/// Passes each entry to `on_entry`. Returns the length of the valid prefix and the number of the next frame.
fn replay(
    path: &Path,
    bytes: &[u8],
    mut on_entry: impl FnMut(LedgerEntry) -> Result<(), LedgerError>,
) -> Result<(u64, u64), LedgerError> {
    let corrupt = |offset: usize, reason: String| LedgerError::Corrupt {
        path: path.to_owned(),
        offset: u64::try_from(offset).unwrap_or(u64::MAX),
        reason,
    };
    let mut offset = FILE_HEADER.len();
    let mut next_frame_number = 1;
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        let Some(payload) = frame::decode(rest, next_frame_number) else {
            if frame::has_later_frame(rest, next_frame_number) {
                return Err(corrupt(offset, "invalid frame followed by a valid one".into()));
            }
            tracing::warn!(path = %path.display(), offset, "truncating the ledger's torn tail, which was never acknowledged");
            break;
        };
        for entry in frame::parse_entries(payload).map_err(|reason| corrupt(offset, reason))? {
            on_entry(entry)?;
        }
        offset += FRAME_HEADER_BYTES + payload.len();
        next_frame_number += 1;
    }
    Ok((u64::try_from(offset).unwrap_or(u64::MAX), next_frame_number))
}
