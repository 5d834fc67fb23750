//! Direct I/O (`O_DIRECT`) for whole blocks.
//!
//! Direct writes bypass the page cache. A node rarely reads back its Raft log or snapshots, so caching them
//! gains little, and a buffered snapshot write would evict everything else from the cache.

use std::cell::RefCell;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::{fs, io};

use rustix::io::{pwrite, retry_on_intr};

use super::real::is_same_file;

/// Required alignment of file offsets, buffer addresses and lengths. Devices need 512 or 4096.
const BLOCK_BYTES: usize = 4096;
/// Maximum size of one direct write.
pub(crate) const WRITE_BYTES_MAX: usize = 256 << 10;

thread_local! {
    /// Bounce buffer for data whose address is not block-aligned.
    static BOUNCE_BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A file opened for direct I/O. Other handles may use buffered I/O on the same file; the kernel keeps
/// direct and buffered I/O coherent.
pub(super) struct DirectFile(fs::File);

impl DirectFile {
    /// Opens the existing file at `path`. Returns `None` on failure, for example if the platform or file
    /// system does not support direct I/O.
    pub(super) fn open(path: &Path) -> Option<DirectFile> {
        platform::current().open_for_direct_io(path).map(DirectFile)
    }

    pub(super) fn is_same_as(&self, file: &fs::File) -> bool {
        matches!((self.0.metadata(), file.metadata()), (Ok(own), Ok(other)) if is_same_file(&own, &other))
    }

    pub(super) fn read_blocks(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    /// Writes as many leading whole blocks of `bytes` as possible and returns the number of bytes written.
    /// The caller must write the remainder with buffered I/O.
    ///
    /// # Errors
    /// After an error, some of the bytes may have been written.
    pub(super) fn write_blocks(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        if !offset.is_multiple_of(BLOCK_BYTES as u64) {
            return Ok(0);
        }
        let mut written = 0;
        for chunk in bytes[..bytes.len() / BLOCK_BYTES * BLOCK_BYTES].chunks(WRITE_BYTES_MAX) {
            match self.write_chunk(offset + written as u64, chunk) {
                Ok(len) if len == chunk.len() => written += len,
                // The write was short. When the caller writes the rest, it gets the error, such as a full
                // disk.
                Ok(len) => return Ok(written + len / BLOCK_BYTES * BLOCK_BYTES),
                // The device needs a larger alignment, so fall back to buffered I/O.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => break,
                Err(error) => return Err(error),
            }
        }
        Ok(written)
    }

    fn write_chunk(&self, offset: u64, chunk: &[u8]) -> io::Result<usize> {
        if chunk.as_ptr().addr().is_multiple_of(BLOCK_BYTES) {
            return self.write_once(offset, chunk);
        }
        BOUNCE_BUFFER.with_borrow_mut(|buffer| {
            buffer.resize(WRITE_BYTES_MAX + BLOCK_BYTES, 0);
            let start = buffer.as_ptr().addr().next_multiple_of(BLOCK_BYTES) - buffer.as_ptr().addr();
            let aligned = &mut buffer[start..start + chunk.len()];
            aligned.copy_from_slice(chunk);
            self.write_once(offset, aligned)
        })
    }

    fn write_once(&self, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        Ok(retry_on_intr(|| pwrite(&self.0, bytes, offset))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_only_whole_aligned_blocks() {
        let dir = tempfile::tempdir().expect("create temp dir");
        let path = dir.path().join("file");
        fs::write(&path, []).expect("create file");
        // Skip the test if the platform or file system does not support direct I/O.
        let Some(direct) = DirectFile::open(&path) else { return };
        let bytes: Vec<u8> = (0..=250).cycle().take(WRITE_BYTES_MAX + 3 * BLOCK_BYTES).collect();
        for (offset, source_offset, expected_len) in [
            (0, 0, WRITE_BYTES_MAX + 3 * BLOCK_BYTES),
            (4_096, 1, WRITE_BYTES_MAX + 2 * BLOCK_BYTES),
            (100, 0, 0),
            (8_192, WRITE_BYTES_MAX + 2 * BLOCK_BYTES + 1, 0),
        ] {
            let written = direct.write_blocks(offset, &bytes[source_offset..]);
            assert_eq!(
                written.expect("write blocks"),
                expected_len,
                "source offset {source_offset}, file offset {offset}"
            );
        }
        let actual = fs::read(&path).expect("read file");
        assert!(actual[..BLOCK_BYTES] == bytes[..BLOCK_BYTES]);
        assert!(actual[BLOCK_BYTES..] == bytes[1..=WRITE_BYTES_MAX + 2 * BLOCK_BYTES]);
    }
}
