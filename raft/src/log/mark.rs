//! The clean shutdown marker (the file `closed`), which records where the log ended.
//!
//! Recovery cannot distinguish a corrupt final frame from one torn by a crash, so it normally discards that
//! frame. Nothing is torn after a clean shutdown, so the marker identifies the last frame, and a log that
//! ends anywhere else is corrupt.
//!
//! The marker is written to a temporary file, synced and renamed, so it is never torn. It is durably removed
//! before the next write to the log, so it is never stale.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::Error;
use super::segment;
use crate::disk::Disk;

/// The format version that is written, and the newest that can be read.
const FORMAT: u32 = 1;

const MAGIC: [u8; 8] = *b"FLASHCLO";
const BYTES: usize = 40;
const NAME: &str = "closed";
const UNFINISHED: &str = "closed.unfinished";

/// The position and identity of a log's last frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    /// Number of the segment that contains the frame.
    pub(super) segment: u64,
    /// Offset just past the frame.
    pub(super) offset: u32,
    pub(super) sequence: u64,
    /// The frame's checksum, which distinguishes it from another frame at the same position.
    pub(super) checksum: u32,
}

impl End {
    /// Encodes the marker. Layout (little-endian): magic (8 bytes), format (4), segment (8), offset (4),
    /// sequence (8), frame checksum (4), marker checksum (4).
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&FORMAT.to_le_bytes());
        bytes.extend_from_slice(&self.segment.to_le_bytes());
        bytes.extend_from_slice(&self.offset.to_le_bytes());
        bytes.extend_from_slice(&self.sequence.to_le_bytes());
        bytes.extend_from_slice(&self.checksum.to_le_bytes());
        bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; BYTES], path: &Path) -> Result<End, Error> {
        let word = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
        let long = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        if bytes[..8] != MAGIC || word(36) != crc32c::crc32c(&bytes[..36]) {
            return Err(damaged(path, "checksum mismatch"));
        }
        if word(8) != FORMAT {
            return Err(Error::UnknownFormat { path: path.to_owned(), found: word(8), known: FORMAT });
        }
        Ok(End { segment: long(12), offset: word(20), sequence: long(24), checksum: word(32) })
    }
}

/// A handle to the marker file in a log directory. The file need not exist.
pub(super) struct Mark {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl Mark {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path) -> Mark {
        Mark { disk, dir: dir.to_owned() }
    }

    /// Checks the recovered end of the log, `found`, against the marker, if there is one. `torn` is the
    /// segment and offset of an incomplete frame after that end.
    ///
    /// # Errors
    /// Fails if the log does not end where it did at shutdown, or if the marker is corrupt.
    pub(super) fn check(&self, found: Option<End>, torn: Option<(u64, u32)>) -> Result<(), Error> {
        let Some(closed) = self.read()? else { return Ok(()) };
        let last = format!("the log was shut down cleanly after frame {}", closed.sequence);
        let Some(found) = found else {
            return Err(
                self.damaged((closed.segment, closed.offset), format!("{last}, but now contains no frames"))
            );
        };
        let closed_at = format!("at byte {} of segment {}", closed.offset, closed.segment);
        let (at, what) = match (found, torn) {
            (found, None) if found == closed => return Ok(()),
            (found, Some(torn)) if found == closed => {
                (torn, format!("{last}, but another frame starts here"))
            }
            (found, _) if found.sequence < closed.sequence => (
                (found.segment, found.offset),
                format!("{last} ({closed_at}), but the last readable frame is {}", found.sequence),
            ),
            (found, _) if found.sequence > closed.sequence => (
                (closed.segment, closed.offset),
                format!("{last}, which ends here, but now continues to frame {}", found.sequence),
            ),
            (found, _) => (
                (found.segment, found.offset),
                format!("{last} ({closed_at}), but now ends with a different frame"),
            ),
        };
        Err(self.damaged(at, what))
    }

    fn damaged(&self, (number, offset): (u64, u32), what: String) -> Error {
        Error::Damaged { path: segment::path(&self.dir, number), offset: offset.into(), what }
    }

    fn read(&self) -> Result<Option<End>, Error> {
        let path = self.dir.join(NAME);
        let file = match self.disk.open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(Error::io("open", &path))?,
        };
        let mut bytes = [0; BYTES];
        if file.len().map_err(Error::io("stat", &path))? != BYTES as u64 {
            return Err(damaged(&path, "invalid file length"));
        }
        file.read_at(0, &mut bytes).map_err(Error::io("read", &path))?;
        End::decode(&bytes, &path).map(Some)
    }

    /// Durably removes the marker and any temporary marker file left by an earlier run.
    pub(super) fn remove(&self) -> Result<(), Error> {
        let names = self.disk.list(&self.dir).map_err(Error::io("list", &self.dir))?;
        let left: Vec<String> = names.into_iter().filter(|name| name == NAME || name == UNFINISHED).collect();
        for path in left.iter().map(|name| self.dir.join(name)) {
            self.disk.remove(&path).map_err(Error::io("remove", path))?;
        }
        if left.is_empty() { Ok(()) } else { self.sync_dir() }
    }

    /// Durably writes the marker. The log must not be written to afterwards.
    pub(super) fn leave(&self, end: End) -> Result<(), Error> {
        let aside = self.dir.join(UNFINISHED);
        let file = self.disk.create(&aside).map_err(Error::io("create", &aside))?;
        file.write_at(0, &end.encode()).map_err(Error::io("write", &aside))?;
        file.sync().map_err(Error::sync(&aside))?;
        self.disk.rename(&aside, &self.dir.join(NAME)).map_err(Error::io("rename", &aside))?;
        self.sync_dir()
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir).map_err(Error::sync(&self.dir))
    }
}

fn damaged(path: &Path, what: &'static str) -> Error {
    Error::DamagedMark { path: path.to_owned(), what }
}
