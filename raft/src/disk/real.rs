//! [`Disk`] implementation backed by the operating system.

use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use super::direct_io::DirectFile;
use super::{Disk, File, FileLockGuard};

/// The operating system's file system. Uses positional I/O, direct writes for whole blocks, `fdatasync`,
/// directory `fsync` and `flock`. On macOS, the standard library uses `F_FULLFSYNC` for both kinds of sync.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        if dir.is_dir() {
            return Ok(());
        }
        let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        let parent = parent.unwrap_or_else(|| Path::new("."));
        self.create_dir(parent)?;
        match fs::DirBuilder::new().mode(0o700).create(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => self.sync_dir(parent),
        }
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = fs::File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Arc::new(RealFile::new(file, path)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = fs::File::options().read(true).write(true).open(path)?;
        Ok(Arc::new(RealFile::new(file, path)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        list_entries(dir, fs::FileType::is_file)
    }

    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        list_entries(dir, fs::FileType::is_dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        #[cfg(feature = "injected-bugs")]
        delay_sync();
        fs::File::open(dir)?.sync_all()
    }

    fn available_space(&self, dir: &Path) -> io::Result<Option<u64>> {
        let stats = rustix::fs::statvfs(dir)?;
        Ok(Some(stats.f_bavail.saturating_mul(stats.f_frsize)))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLockGuard>> {
        let file = fs::File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(RealLock { _file: file })),
            Err(fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

fn list_entries(dir: &Path, is_listed: fn(&fs::FileType) -> bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if is_listed(&entry.file_type()?) {
            names.push(entry.file_name().into_string().map_err(|_| io::ErrorKind::InvalidData)?);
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
        RealFile { file, direct_io_file: DirectFile::open(path) }
    }
}

impl File for RealFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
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
