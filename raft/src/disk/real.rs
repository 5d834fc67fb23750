//! [`Disk`] implementation backed by the operating system.

use std::ffi::OsStr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};

use super::direct_io::DirectFile;
use super::{Disk, File, FileLockGuard};

/// The operating system's file system. Uses positional I/O, direct writes for whole blocks, `fdatasync`,
/// directory `fsync` and `flock`. On macOS, the standard library uses `F_FULLFSYNC` for both kinds of sync.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

/// A [`RealDisk`] that stays with one directory, even if a volume is mounted over its path later. Otherwise a node would
/// go on writing in the middle of another directory's files.
#[derive(Debug)]
pub struct PinnedDisk {
    path: PathBuf,
    directory: fs::File,
}

impl PinnedDisk {
    /// Creates the directory at `path` if needed, and pins it.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or opened.
    pub fn open(path: &Path) -> io::Result<PinnedDisk> {
        RealDisk.create_dir(path)?;
        Ok(PinnedDisk { path: path.to_owned(), directory: open_dir(&RealDisk, path)? })
    }
}

/// How a disk of the operating system looks up a path.
pub trait Lookup: Send + Sync + 'static {
    /// Returns a directory, and the path relative to it.
    fn resolve<'a>(&'a self, path: &'a Path) -> (BorrowedFd<'a>, &'a Path) {
        (CWD, path)
    }

    fn has_left_its_path(&self) -> bool {
        false
    }
}

impl Lookup for RealDisk {}

impl Lookup for PinnedDisk {
    fn resolve<'a>(&'a self, path: &'a Path) -> (BorrowedFd<'a>, &'a Path) {
        match path.strip_prefix(&self.path) {
            Ok(rest) if rest.as_os_str().is_empty() => (self.directory.as_fd(), Path::new(".")),
            Ok(rest) => (self.directory.as_fd(), rest),
            Err(_) => (CWD, path),
        }
    }

    fn has_left_its_path(&self) -> bool {
        match (self.directory.metadata(), fs::metadata(&self.path)) {
            (Ok(pinned), Ok(current)) => !is_same_file(&pinned, &current),
            // The root of a volume that was just mounted may still belong to another user.
            (_, Err(error)) => {
                matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied)
            }
            (Err(_), Ok(_)) => false,
        }
    }
}

impl<L: Lookup> Disk for L {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        if file_type(self, dir, AtFlags::empty()).is_ok_and(FileType::is_dir) {
            return Ok(());
        }

        let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        let parent = parent.unwrap_or_else(|| Path::new("."));
        self.create_dir(parent)?;

        let (base, path) = self.resolve(dir);
        match rustix::fs::mkdirat(base, path, Mode::RWXU) {
            Ok(()) | Err(Errno::EXIST) => self.sync_dir(parent),
            Err(error) => Err(error.into()),
        }
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = open_file(self, path, OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC)?;
        Ok(Arc::new(RealFile::new(file, path)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(RealFile::new(open_file(self, path, OFlags::RDWR)?, path)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from_base, from) = self.resolve(from);
        let (to_base, to) = self.resolve(to);
        Ok(rustix::fs::renameat(from_base, from, to_base, to)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let (base, path) = self.resolve(path);
        Ok(rustix::fs::unlinkat(base, path, AtFlags::empty())?)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        list_entries(self, dir, FileType::RegularFile)
    }

    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        list_entries(self, dir, FileType::Directory)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        #[cfg(feature = "injected-bugs")]
        delay_sync();
        open_dir(self, dir)?.sync_all()
    }

    fn available_space(&self, dir: &Path) -> io::Result<Option<u64>> {
        let stats = rustix::fs::fstatvfs(open_dir(self, dir)?)?;
        Ok(Some(stats.f_bavail.saturating_mul(stats.f_frsize)))
    }

    fn is_displaced(&self) -> bool {
        self.has_left_its_path()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLockGuard>> {
        let file = open_file(self, path, OFlags::RDWR | OFlags::CREATE)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(RealLock { _file: file })),
            Err(fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

fn open_file(disk: &dyn Lookup, path: &Path, flags: OFlags) -> io::Result<fs::File> {
    let (base, path) = disk.resolve(path);
    let open = || rustix::fs::openat(base, path, flags | OFlags::CLOEXEC, Mode::from_raw_mode(0o666));
    Ok(retry_on_intr(open)?.into())
}

fn open_dir(disk: &dyn Lookup, path: &Path) -> io::Result<fs::File> {
    open_file(disk, path, OFlags::RDONLY | OFlags::DIRECTORY)
}

fn file_type(disk: &dyn Lookup, path: &Path, flags: AtFlags) -> io::Result<FileType> {
    let (base, path) = disk.resolve(path);
    Ok(FileType::from_raw_mode(rustix::fs::statat(base, path, flags)?.st_mode))
}

pub(super) fn is_same_file(one: &fs::Metadata, other: &fs::Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}

fn list_entries(disk: &dyn Lookup, dir: &Path, listed_type: FileType) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in Dir::new(open_dir(disk, dir)?)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        let entry_type = match entry.file_type() {
            FileType::Unknown => file_type(disk, &dir.join(name), AtFlags::SYMLINK_NOFOLLOW)?,
            known => known,
        };

        if entry_type == listed_type && name != "." && name != ".." {
            names.push(name.to_str().ok_or(io::ErrorKind::InvalidData)?.to_owned());
        }
    }

    names.sort_unstable();
    Ok(names)
}

struct RealFile {
    file: fs::File,
    direct_io_file: Option<DirectFile>,
}

impl RealFile {
    /// Wraps `file`, which must have been opened from `path`.
    fn new(file: fs::File, path: &Path) -> RealFile {
        // Once a pinned directory is displaced, the path leads to another file.
        let direct_io_file = DirectFile::open(path).filter(|direct| direct.is_same_as(&file));
        RealFile { file, direct_io_file }
    }
}

impl File for RealFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self.direct_io_file.as_ref().map(|direct| direct.read_blocks(offset, buffer)) {
            // The device needs another alignment.
            Some(Err(error)) if error.kind() == io::ErrorKind::InvalidInput => self.read_at(offset, buffer),
            Some(result) => result,
            None => self.read_at(offset, buffer),
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let written = match &self.direct_io_file {
            Some(direct) => direct.write_blocks(offset, bytes)?,
            None => 0,
        };
        self.file.write_all_at(&bytes[written..], offset + written as u64)
    }

    fn sync(&self) -> io::Result<()> {
        #[cfg(feature = "injected-bugs")]
        delay_sync();
        self.file.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        platform::evict_from_page_cache(&self.file)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

/// Waits for the milliseconds in the file that `FLASHSALE_INJECTED_SYNC_DELAY` names. A test can change them meanwhile.
#[cfg(feature = "injected-bugs")]
fn delay_sync() {
    let Some(path) = std::env::var_os("FLASHSALE_INJECTED_SYNC_DELAY") else { return };
    let delay_ms = || fs::read_to_string(&path).ok()?.trim().parse().ok();

    let started_at = std::time::Instant::now();
    while Some(started_at.elapsed().as_millis()) < delay_ms() {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
}

/// An `flock` guard. The kernel releases the lock when the file is closed, even if the process is killed.
struct RealLock {
    _file: fs::File,
}

impl FileLockGuard for RealLock {}
