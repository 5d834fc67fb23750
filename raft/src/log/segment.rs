//! Segment files of the write-ahead log: a header page followed by frames (batches of records).

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};

use super::error::Error;
use crate::disk::{Disk, File};

/// Page size. Frames are aligned to it, so a write never rewrites a page or sector that holds an acknowledged
/// frame, and never has to read a page first.
pub const PAGE_BYTES: u32 = 4096;

/// The format version that is written, and the newest that can be read.
pub(super) const FORMAT_VERSION: u32 = 1;

const MAGIC: [u8; 8] = *b"FLASHLOG";
const FILE_SUFFIX: &str = ".log";

/// An open segment file with a valid header.
pub(super) struct Segment {
    /// Segment number. Numbers are consecutive and start at 1.
    pub(super) number: u64,
    pub(super) size_bytes: u32,
    /// Seed of every frame and record checksum in this segment. Because of the seed, neither old data in a
    /// reused file nor a payload crafted by a client can pass as a valid frame.
    pub(super) checksum_seed: u32,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    /// The offset just past the last synced frame.
    pub(super) frames_end: AtomicU32,
    /// Set once the file turns out to be damaged.
    pub(super) damage: OnceLock<String>,
}

/// A byte of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentPosition {
    /// The number of the segment.
    pub(super) segment: u64,
    pub(super) offset: u32,
}

/// The header in the first page of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) number: u64,
    pub(super) size_bytes: u32,
    /// Random input to the checksum seed, so that a client cannot predict the seed and forge frames.
    pub(super) salt: u64,
}

impl SegmentHeader {
    /// Encodes the header page. Layout (little-endian): magic (8 bytes), format (4), number (8), size (4),
    /// salt (8), checksum (4), zero padding.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut page = Vec::with_capacity(PAGE_BYTES as usize);
        page.extend_from_slice(&MAGIC);
        page.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
        page.extend_from_slice(&self.number.to_le_bytes());
        page.extend_from_slice(&self.size_bytes.to_le_bytes());
        page.extend_from_slice(&self.salt.to_le_bytes());
        page.extend_from_slice(&crc32c::crc32c(&page).to_le_bytes());
        page.resize(PAGE_BYTES as usize, 0);
        page
    }

    fn decode(page: &[u8], path: &Path) -> Result<SegmentHeader, Error> {
        let corrupt =
            |reason: &str| Error::Corrupt { path: path.to_owned(), offset: 0, reason: reason.to_owned() };
        let (fields, rest) = page.split_at(32);
        if crc32c::crc32c(fields).to_le_bytes() != rest[..4] {
            return Err(corrupt("segment header checksum mismatch"));
        }
        if fields[..8] != MAGIC {
            return Err(corrupt("not a log segment"));
        }
        let read_u32 = |pos: usize| u32::from_le_bytes(fields[pos..pos + 4].try_into().expect("four bytes"));
        let read_u64 = |pos: usize| u64::from_le_bytes(fields[pos..pos + 8].try_into().expect("eight bytes"));
        if read_u32(8) != FORMAT_VERSION {
            return Err(Error::UnknownFormat {
                path: path.to_owned(),
                found: read_u32(8),
                supported: FORMAT_VERSION,
            });
        }
        if rest[4..].iter().any(|&byte| byte != 0) {
            return Err(corrupt("non-zero padding in the header page"));
        }
        Ok(SegmentHeader { number: read_u64(12), size_bytes: read_u32(20), salt: read_u64(24) })
    }

    pub(super) fn checksum_seed(&self) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.number.to_le_bytes()), &self.salt.to_le_bytes())
    }
}

impl Segment {
    pub(super) fn new(header: SegmentHeader, path: PathBuf, file: Arc<dyn File>) -> Segment {
        Segment {
            number: header.number,
            size_bytes: header.size_bytes,
            checksum_seed: header.checksum_seed(),
            path,
            file,
            frames_end: AtomicU32::new(PAGE_BYTES),
            damage: OnceLock::new(),
        }
    }

    /// Opens segment `number` in `dir` and validates its header.
    pub(super) fn open(disk: &dyn Disk, dir: &Path, number: u64) -> Result<Segment, Error> {
        let path = file_path(dir, number);
        let file = disk.open(&path).map_err(Error::io("open", &path))?;
        let corrupt = |reason: String| Error::Corrupt { path: path.clone(), offset: 0, reason };
        let len = file.len().map_err(Error::io("stat", &path))?;
        if len < u64::from(PAGE_BYTES) {
            return Err(corrupt(format!("file is {len} bytes, too short for a segment header")));
        }
        let mut page = vec![0; PAGE_BYTES as usize];
        file.read_at(0, &mut page).map_err(Error::io("read", &path))?;
        let header = SegmentHeader::decode(&page, &path)?;
        if header.number != number {
            return Err(corrupt(format!(
                "file contains segment {}, which does not match its name",
                header.number
            )));
        }
        if len != u64::from(header.size_bytes) {
            return Err(corrupt(format!("file is {len} bytes, expected {}", header.size_bytes)));
        }
        Ok(Segment::new(header, path, file))
    }

    pub(super) fn mark_damaged(&self, error: &Error) {
        self.damage.get_or_init(|| match error {
            // Leave out the error's advice, which is meant for a node that cannot start.
            Error::Corrupt { path, offset, reason } => {
                format!("{} is corrupt at byte {offset}: {reason}", path.display())
            }
            other => other.to_string(),
        });
    }

    pub(super) fn corruption_error(&self, offset: u32, reason: impl Into<String>) -> Error {
        Error::Corrupt { path: self.path.clone(), offset: offset.into(), reason: reason.into() }
    }
}

pub(super) fn file_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:020}{FILE_SUFFIX}"))
}

/// Returns the sorted numbers of the segments in `dir`. Fails if there is a gap.
pub(super) fn list_numbers(disk: &dyn Disk, dir: &Path) -> Result<Vec<u64>, Error> {
    let names = disk.list(dir).map_err(Error::io("list", dir))?;
    let mut numbers: Vec<u64> =
        names.iter().filter_map(|name| name.strip_suffix(FILE_SUFFIX)?.parse().ok()).collect();
    numbers.sort_unstable();
    match numbers.windows(2).find(|pair| pair[0] + 1 != pair[1]) {
        Some(pair) => Err(Error::MissingSegment { path: file_path(dir, pair[0] + 1) }),
        None => Ok(numbers),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_seed_depends_on_number_and_salt() {
        let header = SegmentHeader { number: 7, size_bytes: 1 << 16, salt: 9 };
        assert_eq!(
            SegmentHeader::decode(&header.encode(), Path::new("seven")).expect("header is valid"),
            header
        );
        assert_ne!(header.checksum_seed(), SegmentHeader { number: 8, ..header }.checksum_seed());
        assert_ne!(header.checksum_seed(), SegmentHeader { salt: 10, ..header }.checksum_seed());
    }
}
