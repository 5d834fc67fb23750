//! Reads and verifies complete snapshot files. A file stores its content (the state machine's data) in
//! checksummed chunks; see [`file_format`].

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use primitives::ShardId;

use super::error::Error;
use super::file_format::{
    self, CHECKSUM_BYTES, CHUNK_BYTES, FOOTER_BYTES, FileFormatError, HEADER_PREFIX_BYTES,
};
use crate::disk::{self, Disk, File};
use crate::io_throttle::IoThrottle;
use crate::types::SnapshotMeta;

/// A complete snapshot, open for reading. Clones share the file, which stays readable while any clone exists.
#[derive(Clone)]
pub struct SnapshotFile {
    inner: Arc<SnapshotFileInner>,
    damage: Arc<OnceLock<String>>,
}

pub(super) struct SnapshotFileInner {
    pub(super) file: Arc<dyn File>,
    pub(super) path: PathBuf,
    pub(super) meta: SnapshotMeta,
    /// The header's checksum. It is the initial value of every other checksum in the file.
    pub(super) header_crc: u32,
    /// Offset of the first chunk.
    pub(super) chunks_offset: u64,
    pub(super) content_bytes: u64,
}

impl SnapshotFile {
    pub(super) fn new(inner: SnapshotFileInner) -> SnapshotFile {
        SnapshotFile { inner: Arc::new(inner), damage: Arc::default() }
    }

    pub fn meta(&self) -> &SnapshotMeta {
        &self.inner.meta
    }

    /// Returns the content length in bytes.
    pub fn len(&self) -> u64 {
        self.inner.content_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reads up to `bytes_max` bytes of content at `offset` with blocking I/O. Returns fewer only at the end
    /// of the content.
    ///
    /// Reads and verifies whole 64 KiB chunks, so reading multiples of that size is most efficient.
    ///
    /// # Errors
    /// Fails on an I/O error or a corrupt chunk. The error names the file and, for corruption, the offset.
    pub fn read_at(&self, offset: u64, bytes_max: usize) -> Result<Bytes, Error> {
        let remaining = self.len().saturating_sub(offset);
        let wanted_len = usize::try_from(remaining).unwrap_or(usize::MAX).min(bytes_max);
        let mut chunk_number = offset / CHUNK_BYTES as u64;
        let mut skip_len =
            usize::try_from(offset % CHUNK_BYTES as u64).expect("offset within a chunk fits in usize");
        let mut content = BytesMut::with_capacity(wanted_len);
        while content.len() < wanted_len {
            let (chunk, _) = self.inner.read_chunk(chunk_number)?;
            let end = chunk.len().min(skip_len + wanted_len - content.len());
            content.extend_from_slice(&chunk[skip_len..end]);
            skip_len = 0;
            chunk_number += 1;
        }
        Ok(content.freeze())
    }

    /// Returns the file size in bytes, including the header, checksums and footer.
    pub fn file_size(&self) -> u64 {
        let stored = file_format::len_with_checksums(self.len()).expect("stored size fits in u64");
        self.inner.chunks_offset + stored + FOOTER_BYTES as u64
    }

    /// Reads up to `bytes_max` raw bytes of the file at `offset` with blocking I/O. Returns fewer only at the
    /// end of the file.
    ///
    /// The bytes are not verified. A copy made from them is verified when it is opened.
    pub fn read_raw_at(&self, offset: u64, bytes_max: usize) -> Result<Bytes, Error> {
        let remaining = self.file_size().saturating_sub(offset);
        let mut bytes = vec![0; usize::try_from(remaining).unwrap_or(usize::MAX).min(bytes_max)];
        self.inner.file.read_at(offset, &mut bytes).map_err(Error::io("read", &self.inner.path))?;
        Ok(bytes.into())
    }

    /// Opens the snapshot of `shard` at `path` and verifies the whole file with blocking I/O.
    ///
    /// # Errors
    /// Fails on an I/O error or corruption. The error names the file and, for corruption, the offset.
    pub fn open(disk: &dyn Disk, path: &Path, shard: ShardId) -> Result<SnapshotFile, Error> {
        let inner = SnapshotFileInner::open(disk, path, shard)?;
        inner.verify_chunks(&mut || ())?;
        Ok(SnapshotFile::new(inner))
    }

    /// Describes the damage that a check or a transfer has found, if any.
    pub fn damage(&self) -> Option<String> {
        self.damage.get().cloned()
    }

    pub(crate) fn mark_damaged(&self, error: &Error) {
        self.damage.get_or_init(|| match error {
            // Its usual advice is for a node that cannot start.
            Error::Corrupt { path, offset, reason } => {
                format!("{} is corrupt at byte {offset}: {reason}", path.display())
            }
            other => other.to_string(),
        });
    }

    /// Reads the file from the device by its name, as a restart would, and records any damage.
    pub(super) fn verify(&self, disk: &dyn Disk, shard: ShardId, throttle: &mut IoThrottle) {
        let SnapshotFileInner { file, path, .. } = &*self.inner;
        let result = file
            .drop_cache()
            .map_err(Error::io("drop cached pages of", path))
            .and_then(|()| SnapshotFileInner::open(disk, path, shard))
            .and_then(|reopened| reopened.verify_chunks(&mut || throttle.pause()));

        match result {
            Err(Error::Io { source, .. }) if !disk::is_damage(&source) => {}
            Err(error) => self.mark_damaged(&error),
            Ok(()) => {}
        }
    }
}

impl SnapshotFileInner {
    /// Reads and validates the header and footer.
    fn open(disk: &dyn Disk, path: &Path, shard: ShardId) -> Result<SnapshotFileInner, Error> {
        let file = disk.open(path).map_err(Error::io("open", path))?;
        let file_len = file.len().map_err(Error::io("stat", path))?;

        let layout_error_at =
            |offset: u64| move |invalid: FileFormatError| from_layout_error(path, offset, invalid);
        let corrupt = |offset, reason| from_layout_error(path, offset, FileFormatError::Corrupt(reason));
        let read = |offset: u64, bytes: &mut [u8]| {
            let end = offset + bytes.len() as u64;
            if end > file_len {
                return Err(corrupt(file_len, "unexpected end of file"));
            }
            file.read_at(offset, bytes).map_err(Error::io("read", path))
        };

        let mut prefix = [0; HEADER_PREFIX_BYTES];
        read(0, &mut prefix)?;
        let header_bytes = file_format::header_len(&prefix).map_err(layout_error_at(0))?;
        if header_bytes as u64 > file_len {
            return Err(corrupt(0, "header length exceeds the file size"));
        }

        let mut header = vec![0; header_bytes];
        read(0, &mut header)?;
        let (file_shard, meta, header_crc) =
            file_format::decode_header(&header).map_err(layout_error_at(0))?;
        if file_shard != shard {
            return Err(corrupt(12, "snapshot of another shard"));
        }

        let chunks_offset = header.len() as u64;
        let footer_offset = file_len.saturating_sub(FOOTER_BYTES as u64).max(chunks_offset);
        let mut footer = [0; FOOTER_BYTES];
        read(footer_offset, &mut footer)?;
        let (content_bytes, _) =
            file_format::decode_footer(header_crc, &footer).map_err(layout_error_at(footer_offset))?;
        if file_format::len_with_checksums(content_bytes) != Some(footer_offset - chunks_offset) {
            return Err(corrupt(footer_offset, "file size does not match the footer"));
        }

        Ok(SnapshotFileInner { file, path: path.to_owned(), meta, header_crc, chunks_offset, content_bytes })
    }

    fn verify_chunks(&self, pause: &mut dyn FnMut()) -> Result<(), Error> {
        let mut total_crc = self.header_crc;
        for number in 0..self.content_bytes.div_ceil(CHUNK_BYTES as u64) {
            let (_, checksum) = self.read_chunk(number)?;
            total_crc = crc32c::crc32c_append(total_crc, &checksum);
            pause();
        }
        let footer_offset = self.chunks_offset
            + file_format::len_with_checksums(self.content_bytes).expect("stored size fits in u64");
        let mut footer = [0; FOOTER_BYTES];
        self.file.read_at(footer_offset, &mut footer).map_err(Error::io("read", &self.path))?;
        match file_format::decode_footer(self.header_crc, &footer) {
            Ok((_, expected)) if expected == total_crc => Ok(()),
            Ok(_) => Err(self.corruption_error(footer_offset, "total checksum mismatch")),
            Err(error) => Err(from_layout_error(&self.path, footer_offset, error)),
        }
    }

    /// Reads and verifies chunk `number`. Returns its content and checksum.
    fn read_chunk(&self, number: u64) -> Result<(Bytes, [u8; CHECKSUM_BYTES]), Error> {
        let remaining = self.content_bytes - number * CHUNK_BYTES as u64;
        let len = usize::try_from(remaining).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        let offset = self.chunks_offset + file_format::chunk_offset(number);
        let mut bytes = vec![0; len + CHECKSUM_BYTES];
        self.file.read_at(offset, &mut bytes).map_err(Error::io("read", &self.path))?;
        let mut content = Bytes::from(bytes);
        let stored_checksum = content.split_off(len);
        let checksum = file_format::chunk_checksum(self.header_crc, number, &content).to_le_bytes();
        if stored_checksum != checksum[..] {
            return Err(self.corruption_error(offset, "chunk checksum mismatch"));
        }
        Ok((content, checksum))
    }

    fn corruption_error(&self, offset: u64, reason: &'static str) -> Error {
        from_layout_error(&self.path, offset, FileFormatError::Corrupt(reason))
    }
}

fn from_layout_error(path: &Path, offset: u64, error: FileFormatError) -> Error {
    let path = path.to_owned();
    match error {
        FileFormatError::UnknownFormat(found) => {
            Error::UnknownFormat { path, found, supported: file_format::FORMAT_VERSION }
        }
        FileFormatError::Corrupt(reason) => Error::Corrupt { path, offset, reason: reason.to_owned() },
    }
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotFile")
            .field("path", &self.inner.path)
            .field("meta", &self.inner.meta)
            .field("len", &self.inner.content_bytes)
            .finish()
    }
}
