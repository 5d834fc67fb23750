//! The clean shutdown marker (the file `closed`), which records where the write-ahead log ended.
//!
//! Recovery normally discards an invalid final frame (batch of records), because it cannot tell corruption
//! from a write that a crash tore. A clean shutdown tears nothing. So if the marker exists, recovery reports
//! corruption unless the log ends with the frame that the marker names.
//!
//! The marker is written to a temporary file, synced and renamed, so it is never torn. It is durably removed
//! before the next write to the log, so it is never stale.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::Error;
use super::segment::{self, SegmentPosition};
use crate::disk::Disk;

/// The format version that is written, and the newest that can be read.
const FORMAT_VERSION: u32 = 1;

const MAGIC: [u8; 8] = *b"FLASHCLO";
const ENCODED_BYTES: usize = 40;
const FILE_NAME: &str = "closed";
const TEMP_FILE_NAME: &str = "closed.unfinished";

/// The position and identity of a log's last frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogEnd {
    /// Number of the segment that contains the frame.
    pub(super) segment: u64,
    /// Offset just past the frame.
    pub(super) offset: u32,
    pub(super) frame_sequence: u64,
    /// The frame's checksum, which distinguishes it from another frame at the same position.
    pub(super) frame_checksum: u32,
}

impl LogEnd {
    fn position(&self) -> SegmentPosition {
        SegmentPosition { segment: self.segment, offset: self.offset }
    }

    /// Encodes the marker. Layout (little-endian): magic (8 bytes), format (4), segment (8), offset (4),
    /// sequence (8), frame checksum (4), marker checksum (4).
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(ENCODED_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
        bytes.extend_from_slice(&self.segment.to_le_bytes());
        bytes.extend_from_slice(&self.offset.to_le_bytes());
        bytes.extend_from_slice(&self.frame_sequence.to_le_bytes());
        bytes.extend_from_slice(&self.frame_checksum.to_le_bytes());
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; ENCODED_BYTES], path: &Path) -> Result<LogEnd, Error> {
        let read_u32 = |pos: usize| u32::from_le_bytes(bytes[pos..pos + 4].try_into().expect("four bytes"));
        let read_u64 = |pos: usize| u64::from_le_bytes(bytes[pos..pos + 8].try_into().expect("eight bytes"));
        if bytes[..8] != MAGIC || read_u32(36) != crc32c::crc32c(&bytes[..36]) {
            return Err(corrupt_marker_error(path, "checksum mismatch"));
        }
        if read_u32(8) != FORMAT_VERSION {
            return Err(Error::UnknownFormat {
                path: path.to_owned(),
                found: read_u32(8),
                supported: FORMAT_VERSION,
            });
        }
        Ok(LogEnd {
            segment: read_u64(12),
            offset: read_u32(20),
            frame_sequence: read_u64(24),
            frame_checksum: read_u32(32),
        })
    }
}

/// A handle to the marker file in a log directory. The file need not exist.
pub(super) struct CleanShutdownMarker {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl CleanShutdownMarker {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path) -> CleanShutdownMarker {
        CleanShutdownMarker { disk, dir: dir.to_owned() }
    }

    /// Checks the recovered end of the log, `actual`, against the marker, if there is one. `torn_at` is the
    /// position of an incomplete frame after that end.
    ///
    /// # Errors
    /// Fails if the log does not end where it did at shutdown, or if the marker is corrupt.
    pub(super) fn check_log_end(
        &self,
        actual: Option<LogEnd>,
        torn_at: Option<SegmentPosition>,
    ) -> Result<(), Error> {
        let Some(expected) = self.read()? else { return Ok(()) };
        let message_prefix = format!("the log was shut down cleanly after frame {}", expected.frame_sequence);
        let Some(actual) = actual else {
            return Err(self.corrupt_segment_error(
                expected.position(),
                format!("{message_prefix}, but now contains no frames"),
            ));
        };

        let expected_position = format!("at byte {} of segment {}", expected.offset, expected.segment);
        let (pos, reason) = match (actual, torn_at) {
            (actual, None) if actual == expected => return Ok(()),
            (actual, Some(torn_at)) if actual == expected => {
                (torn_at, format!("{message_prefix}, but another frame starts here"))
            }
            (actual, _) if actual.frame_sequence < expected.frame_sequence => (
                actual.position(),
                format!(
                    "{message_prefix} ({expected_position}), but the last readable frame is {}",
                    actual.frame_sequence
                ),
            ),
            (actual, _) if actual.frame_sequence > expected.frame_sequence => (
                expected.position(),
                format!(
                    "{message_prefix}, which ends here, but now continues to frame {}",
                    actual.frame_sequence
                ),
            ),
            (actual, _) => (
                actual.position(),
                format!("{message_prefix} ({expected_position}), but now ends with a different frame"),
            ),
        };
        Err(self.corrupt_segment_error(pos, reason))
    }

    pub(super) fn exists(&self) -> Result<bool, Error> {
        Ok(self.read()?.is_some())
    }

    fn corrupt_segment_error(&self, position: SegmentPosition, reason: String) -> Error {
        let path = segment::file_path(&self.dir, position.segment);
        Error::Corrupt { path, offset: position.offset.into(), reason }
    }

    fn read(&self) -> Result<Option<LogEnd>, Error> {
        let path = self.dir.join(FILE_NAME);
        let file = match self.disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(Error::io("open", &path))?,
        };
        let mut bytes = [0; ENCODED_BYTES];
        if file.len().map_err(Error::io("stat", &path))? != ENCODED_BYTES as u64 {
            return Err(corrupt_marker_error(&path, "invalid file length"));
        }
        file.read_at(0, &mut bytes).map_err(Error::io("read", &path))?;
        LogEnd::decode(&bytes, &path).map(Some)
    }

    /// Durably removes the marker and any temporary marker file left by an earlier run.
    pub(super) fn remove(&self) -> Result<(), Error> {
        let names = self.disk.list(&self.dir).map_err(Error::io("list", &self.dir))?;
        let marker_names: Vec<String> =
            names.into_iter().filter(|name| name == FILE_NAME || name == TEMP_FILE_NAME).collect();
        for path in marker_names.iter().map(|name| self.dir.join(name)) {
            self.disk.remove(&path).map_err(Error::io("remove", path))?;
        }
        if marker_names.is_empty() { Ok(()) } else { self.sync_dir() }
    }

    /// Durably writes the marker. The log must not be written to afterwards.
    pub(super) fn write(&self, end: LogEnd) -> Result<(), Error> {
        let temp_path = self.dir.join(TEMP_FILE_NAME);
        let file = self.disk.create(&temp_path).map_err(Error::io("create", &temp_path))?;
        file.write_at(0, &end.encode()).map_err(Error::io("write", &temp_path))?;
        file.sync().map_err(Error::sync(&temp_path))?;
        self.disk.rename(&temp_path, &self.dir.join(FILE_NAME)).map_err(Error::io("rename", &temp_path))?;
        self.sync_dir()
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir).map_err(Error::sync(&self.dir))
    }
}

fn corrupt_marker_error(path: &Path, reason: &'static str) -> Error {
    Error::CorruptMarker { path: path.to_owned(), reason }
}
