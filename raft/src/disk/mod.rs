//! File system abstraction for the Raft log, snapshots and the other files in a node's data directory.
//!
//! [`RealDisk`] uses the operating system. [`SimDisk`] is an in-memory disk that injects faults and can lose
//! or tear unsynced writes in a simulated crash.

pub mod atomic_file;
mod direct_io;
mod read_only;
mod real;
mod sim;

use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) use direct_io::WRITE_BYTES_MAX;
pub use read_only::ReadOnlyDisk;
pub use real::{PinnedDisk, RealDisk};
pub use sim::SimDisk;

/// Source buffer for [`File::zero_fill`].
static ZEROS: AlignedBuffer = AlignedBuffer([0; direct_io::WRITE_BYTES_MAX]);

/// A buffer aligned for direct I/O.
#[repr(align(4096))]
struct AlignedBuffer([u8; direct_io::WRITE_BYTES_MAX]);

/// A blocking file system. A crash may lose or tear any unsynced change, in any order.
pub trait Disk: Send + Sync + 'static {
    /// Durably creates `dir` and any missing parents.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Creates a file for reading and writing, truncating it if it exists. The directory entry is durable
    /// only after [`Disk::sync_dir`].
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Returns `NotFound` if the file does not exist.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Renames a file, replacing any file at `to`. The rename is durable only after [`Disk::sync_dir`] of both
    /// directories.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Unlinks a file. Open handles remain readable. The removal is durable only after [`Disk::sync_dir`].
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Returns the sorted names of the files in `dir`.
    ///
    /// # Errors
    /// Returns `InvalidData` if a name is not valid Unicode.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Like [`Disk::list`], for the directories in `dir`.
    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Makes creations, renames and removals in `dir` durable. Costs about as much as syncing a file.
    ///
    /// # Errors
    /// After an error, it is unknown which changes are durable. Never retry: a second success proves nothing.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the free bytes on the file system that contains `dir`, or `None` if unknown.
    ///
    /// This is only a hint: other processes may use the space, and a quota may impose a lower limit.
    fn available_space(&self, dir: &Path) -> io::Result<Option<u64>> {
        let _unused = dir;
        Ok(None)
    }

    /// Returns whether this disk is [pinned](PinnedDisk) to a directory to which its path no longer leads.
    fn is_displaced(&self) -> bool {
        false
    }

    /// Locks the file at `path` exclusively until the guard is dropped or the process exits.
    ///
    /// # Errors
    /// Returns `WouldBlock` if another process or guard holds the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLockGuard>>;
}

/// An open file with positional reads and writes. It can be used from several threads at once.
pub trait File: Send + Sync {
    /// Fills `buffer` with the bytes starting at `offset`.
    ///
    /// # Errors
    /// Returns `UnexpectedEof` if the file is too short to fill the buffer.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Like [`File::read_at`], for data that is read only once. If the buffer and the offset are aligned to 4 KiB, it
    /// saves the page cache's memory and a copy.
    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_at(offset, buffer)
    }

    /// Writes all of `bytes` at `offset`. The write is durable only after [`File::sync`].
    ///
    /// # Errors
    /// After an error, some of the bytes may have been written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes the file's contents and length durable, but not its timestamps (`fdatasync`).
    ///
    /// # Errors
    /// After an error, it is unknown which writes are durable. Never retry: a second call may succeed without
    /// writing anything.
    fn sync(&self) -> io::Result<()>;

    /// Evicts the file's synced pages from the page cache, on a best-effort basis, so that later reads go to
    /// the device and are slower.
    ///
    /// Use it to read what is really stored: after a failed sync, the cache may hold data that the device
    /// lacks.
    fn drop_cache(&self) -> io::Result<()>;

    fn len(&self) -> io::Result<u64>;

    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Allocates `bytes` bytes at `offset` by writing zeros. Once the zeros are synced, writes within the
    /// range change no metadata and cannot run out of space.
    fn zero_fill(&self, offset: u64, bytes: u64) -> io::Result<()> {
        let mut written = 0;
        while written < bytes {
            let chunk_len = (bytes - written).min(ZEROS.0.len() as u64);
            let chunk_len = usize::try_from(chunk_len).expect("chunk length is bounded by the zero buffer");
            self.write_at(offset + written, &ZEROS.0[..chunk_len])?;
            written += chunk_len as u64;
        }
        Ok(())
    }
}

/// Returns whether a failed read means that the file's data is lost. A lack of descriptors, for example, does not.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
        || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
}

/// Returns `true` if `error` indicates a lack of disk space, in which case a retry may succeed.
pub(crate) fn is_out_of_space(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// A guard that releases a file lock when dropped.
pub trait FileLockGuard: Send + Sync {}
