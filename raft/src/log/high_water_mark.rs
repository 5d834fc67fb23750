//! The high-water mark records the number of the newest write-ahead log segment that was created. Without the
//! mark, a log that lost its newest segment files would look like an intact, shorter log.
//!
//! The mark's file holds two copies of the mark (slots). An update overwrites the older slot, so a torn write
//! leaves the other slot intact.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::Error;
use super::segment::{self, PAGE_BYTES};
use crate::disk::{Disk, File};

const MAGIC: [u8; 8] = *b"FLASHTAL";
const ENCODED_SLOT_BYTES: usize = 28;
const FILE_NAME: &str = "made";
const TEMP_FILE_NAME: &str = "made.unfinished";
/// Distance between the two slots. They are a page apart so that they never share a sector.
const SLOT_SPACING_BYTES: u64 = PAGE_BYTES as u64;
const FILE_BYTES: u64 = 2 * SLOT_SPACING_BYTES;

/// The high-water mark file of a log directory.
pub(super) struct SegmentHighWaterMark {
    path: PathBuf,
    file: Arc<dyn File>,
    latest_slot: MarkSlot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MarkSlot {
    /// Update counter. The slot with the higher generation is current.
    generation: u64,
    newest_segment_number: u64,
}

impl MarkSlot {
    /// Encodes the slot. Layout (little-endian): magic (8 bytes), generation (8), segment (8), checksum (4).
    fn encode(self) -> [u8; ENCODED_SLOT_BYTES] {
        let mut bytes = [0; ENCODED_SLOT_BYTES];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..16].copy_from_slice(&self.generation.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.newest_segment_number.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes[..24]);
        bytes[24..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; ENCODED_SLOT_BYTES]) -> Option<MarkSlot> {
        let read_u64 = |pos: usize| u64::from_le_bytes(bytes[pos..pos + 8].try_into().expect("eight bytes"));
        let is_intact = bytes[..8] == MAGIC && bytes[24..] == crc32c::crc32c(&bytes[..24]).to_le_bytes();
        is_intact.then(|| MarkSlot { generation: read_u64(8), newest_segment_number: read_u64(16) })
    }

    fn offset(self) -> u64 {
        self.generation % 2 * SLOT_SPACING_BYTES
    }
}

impl SegmentHighWaterMark {
    /// Opens or creates the high-water mark. `newest_segment_on_disk` is the number of the newest segment
    /// file, or 0 if there is none.
    ///
    /// # Errors
    /// Fails if a recorded segment is missing, if the file is corrupt, or on an I/O error.
    pub(super) fn open(
        disk: &dyn Disk,
        dir: &Path,
        newest_segment_on_disk: u64,
    ) -> Result<SegmentHighWaterMark, Error> {
        let path = dir.join(FILE_NAME);
        let file = match disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return SegmentHighWaterMark::create(disk, dir, newest_segment_on_disk);
            }
            other => other.map_err(Error::io("open", &path))?,
        };

        let corruption_error = |reason| Error::CorruptMarker { path: path.clone(), reason };
        if file.len().map_err(Error::io("stat", &path))? != FILE_BYTES {
            return Err(corruption_error("invalid file length"));
        }

        // A crash can tear the slot that was being written. The other one is then still valid, so one damaged
        // slot is no error.
        let mut latest = None;
        for offset in [0, SLOT_SPACING_BYTES] {
            let mut bytes = [0; ENCODED_SLOT_BYTES];
            file.read_at(offset, &mut bytes).map_err(Error::io("read", &path))?;
            latest = latest.max(MarkSlot::decode(&bytes));
        }
        let latest_slot = latest.ok_or_else(|| corruption_error("checksum mismatch"))?;
        if latest_slot.newest_segment_number > newest_segment_on_disk {
            return Err(Error::MissingSegment { path: segment::file_path(dir, newest_segment_on_disk + 1) });
        }

        let mut high_water_mark = SegmentHighWaterMark { path, file, latest_slot };
        // The mark is behind the files on disk, so bring it up to date. Either the node crashed between
        // creating a segment and recording it, or the newer slot is corrupt.
        if latest_slot.newest_segment_number < newest_segment_on_disk {
            high_water_mark.write(newest_segment_on_disk)?;
        }
        Ok(high_water_mark)
    }

    fn create(
        disk: &dyn Disk,
        dir: &Path,
        newest_segment_number: u64,
    ) -> Result<SegmentHighWaterMark, Error> {
        let temp_path = dir.join(TEMP_FILE_NAME);
        let path = dir.join(FILE_NAME);
        let file = disk.create(&temp_path).map_err(Error::io("create", &temp_path))?;
        let latest_slot = MarkSlot { generation: 0, newest_segment_number };

        file.zero_fill(0, FILE_BYTES).map_err(Error::io("allocate", &temp_path))?;
        file.write_at(latest_slot.offset(), &latest_slot.encode()).map_err(Error::io("write", &temp_path))?;
        file.sync().map_err(Error::sync(&temp_path))?;

        disk.rename(&temp_path, &path).map_err(Error::io("rename", &temp_path))?;
        disk.sync_dir(dir).map_err(Error::sync(dir))?;
        Ok(SegmentHighWaterMark { path, file, latest_slot })
    }

    /// Durably updates the mark. Costs one sync and needs no additional disk space.
    pub(super) fn write(&mut self, newest_segment_number: u64) -> Result<(), Error> {
        let next_slot = MarkSlot { generation: self.latest_slot.generation + 1, newest_segment_number };
        self.file
            .write_at(next_slot.offset(), &next_slot.encode())
            .map_err(Error::io("write", &self.path))?;
        self.file.sync().map_err(Error::sync(&self.path))?;
        self.latest_slot = next_slot;
        Ok(())
    }
}
