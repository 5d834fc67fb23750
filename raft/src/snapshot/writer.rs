//! Writes a snapshot to a temporary file and renames it into place.

use std::path::PathBuf;
use std::sync::Arc;

use primitives::ShardId;

use super::directory::SnapshotDirectory;
use super::error::Error;
use super::file::{SnapshotFile, SnapshotFileInner};
use super::file_format::{self, CHUNK_BYTES};
use crate::disk::File;
use crate::io_throttle;
use crate::types::SnapshotMeta;

/// Unit of file writes. Writes are multiples of this size, so they consist of whole blocks and can use direct
/// I/O.
const WRITE_UNIT_BYTES: usize = io_throttle::WRITE_CHUNK_BYTES as usize;
/// Buffer size that triggers a write, unless the caller flushes earlier.
const FLUSH_THRESHOLD_BYTES: usize = 256 << 10;
/// Bytes written between syncs, so that the write-ahead log's small syncs never wait behind a whole snapshot.
const SYNC_EVERY_BYTES: u64 = 8 << 20;

/// Writes a snapshot incrementally. Dropping it before [`SnapshotWriter::finish`] removes the temporary file.
pub struct SnapshotWriter {
    directory: Arc<SnapshotDirectory>,
    shard: ShardId,
    file: Arc<dyn File>,
    temp_path: PathBuf,
    meta: SnapshotMeta,
    header_crc: u32,
    first_chunk_offset: u64,
    /// Bytes written to the file so far, excluding `buffer`.
    written_bytes: u64,
    buffer: Vec<u8>,
    /// Running checksum of the current chunk. Each `CHUNK_BYTES` of content has its own checksum.
    chunk_crc: u32,
    /// Running checksum of all chunk checksums, for the footer.
    total_crc: u32,
    content_bytes: u64,
    unsynced_bytes: u64,
    is_published: bool,
}

impl SnapshotWriter {
    pub(super) fn new(
        directory: Arc<SnapshotDirectory>,
        shard: ShardId,
        meta: SnapshotMeta,
    ) -> Result<SnapshotWriter, Error> {
        let (file, temp_path) = directory.create_temp(shard)?;
        let (mut buffer, header_crc) = file_format::encode_header(shard, &meta);
        let first_chunk_offset = buffer.len() as u64;
        buffer.reserve(FLUSH_THRESHOLD_BYTES + CHUNK_BYTES);
        Ok(SnapshotWriter {
            directory,
            shard,
            file,
            temp_path,
            meta,
            header_crc,
            first_chunk_offset,
            written_bytes: 0,
            buffer,
            chunk_crc: file_format::chunk_checksum(header_crc, 0, &[]),
            total_crc: header_crc,
            content_bytes: 0,
            unsynced_bytes: 0,
            is_published: false,
        })
    }

    /// Appends `bytes` to the content with blocking I/O. Buffers less than one megabyte.
    ///
    /// # Errors
    /// After an I/O error, such as a full disk, the writer is unusable and must be dropped.
    pub fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        while !bytes.is_empty() {
            let (head, tail) = bytes.split_at(bytes.len().min(CHUNK_BYTES - self.bytes_in_chunk()));
            self.buffer.extend_from_slice(head);
            self.chunk_crc = crc32c::crc32c_append(self.chunk_crc, head);
            self.content_bytes += head.len() as u64;
            bytes = tail;
            if self.bytes_in_chunk() == 0 {
                self.finish_chunk();
            }
            if self.buffer.len() >= FLUSH_THRESHOLD_BYTES {
                self.flush_blocks()?;
            }
        }
        Ok(())
    }

    /// Makes the snapshot durable and then replaces the shard's current snapshot, unless the current snapshot
    /// is newer. Blocks for several syncs.
    ///
    /// # Errors
    /// After an I/O error, the previous snapshot stays in use and no temporary file remains. If only the
    /// directory sync failed, either snapshot may be current after a restart.
    pub fn finish(mut self) -> Result<SnapshotFile, Error> {
        let file = self.write_footer_and_sync()?;
        self.is_published = self.directory.publish(self.shard, &self.temp_path, &file)?;
        Ok(file)
    }

    /// Completes the snapshot without making it the shard's current snapshot. The file is unlinked, and stays
    /// readable until the last clone of the returned handle is dropped.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn finish_unlinked(mut self) -> Result<SnapshotFile, Error> {
        self.write_footer_and_sync()
    }

    fn write_footer_and_sync(&mut self) -> Result<SnapshotFile, Error> {
        if self.bytes_in_chunk() > 0 {
            self.finish_chunk();
        }
        self.buffer.extend(file_format::encode_footer(self.header_crc, self.content_bytes, self.total_crc));
        self.write_at(self.written_bytes, &self.buffer)?;
        self.file.sync().map_err(Error::sync(&self.temp_path))?;
        let inner = SnapshotFileInner {
            file: Arc::clone(&self.file),
            path: self.directory.current_path(self.shard),
            meta: self.meta.clone(),
            header_crc: self.header_crc,
            chunks_offset: self.first_chunk_offset,
            content_bytes: self.content_bytes,
        };
        Ok(SnapshotFile::new(inner))
    }

    /// Returns the number of content bytes in the current chunk.
    fn bytes_in_chunk(&self) -> usize {
        usize::try_from(self.content_bytes % CHUNK_BYTES as u64).expect("offset within a chunk fits in usize")
    }

    fn finish_chunk(&mut self) {
        let checksum = self.chunk_crc.to_le_bytes();
        self.buffer.extend(checksum);
        self.total_crc = crc32c::crc32c_append(self.total_crc, &checksum);
        let next_chunk_number = self.content_bytes.div_ceil(CHUNK_BYTES as u64);
        self.chunk_crc = file_format::chunk_checksum(self.header_crc, next_chunk_number, &[]);
    }

    /// Writes buffered data in multiples of 64 KiB and keeps the remainder. Calling this often lowers
    /// throughput, but the smaller writes delay other disk I/O less.
    pub fn flush_blocks(&mut self) -> Result<(), Error> {
        let flush_bytes = self.buffer.len() / WRITE_UNIT_BYTES * WRITE_UNIT_BYTES;
        if flush_bytes == 0 {
            return Ok(());
        }
        self.write_at(self.written_bytes, &self.buffer[..flush_bytes])?;
        self.buffer.drain(..flush_bytes);
        self.written_bytes += flush_bytes as u64;
        self.unsynced_bytes += flush_bytes as u64;
        if self.unsynced_bytes >= SYNC_EVERY_BYTES {
            self.file.sync().map_err(Error::sync(&self.temp_path))?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        self.file.write_at(offset, bytes).map_err(Error::io("write", &self.temp_path))
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if !self.is_published {
            self.directory.discard_temp_file(&self.temp_path);
        }
    }
}
