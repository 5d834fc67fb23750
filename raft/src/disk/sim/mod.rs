//! An in-memory disk with fault injection. In a simulated crash, a seed determines which unsynced changes
//! survive.

mod faults;
mod inode;
mod state;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use inode::InodeId;
use state::DiskState;

use super::{Disk, File, FileLockGuard};
use crate::blocking::lock;

/// A simulated disk. Clones share the same files, as processes on one machine do.
#[derive(Clone, Default)]
pub struct SimDisk {
    shared: Arc<SharedDiskState>,
    /// The disk's boot count when this handle was created. Each simulated crash or process kill increments
    /// the disk's count, and so invalidates the handle. `None` if the handle is always valid.
    boot_count: Option<u64>,
}

#[derive(Default)]
struct SharedDiskState {
    state: Mutex<DiskState>,
    syncs_resumed: Condvar,
}

impl SharedDiskState {
    fn state(&self) -> MutexGuard<'_, DiskState> {
        lock(&self.state)
    }

    /// Locks the state, blocking while syncs are stalled by [`SimDisk::stall_syncs`].
    fn lock_state_for_sync(&self) -> MutexGuard<'_, DiskState> {
        let state = self.state();
        self.syncs_resumed
            .wait_while(state, |state| state.faults_and_counters.is_sync_stalled)
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl SimDisk {
    /// Creates an empty disk with no capacity limit and no faults.
    pub fn new() -> SimDisk {
        SimDisk::default()
    }

    /// Returns a handle for a newly started process. All operations on it fail after the next
    /// [`SimDisk::crash`] or [`SimDisk::kill`], even if the process's threads keep running.
    pub fn process_handle(&self) -> Arc<dyn Disk> {
        let boot_count = Some(self.shared.state().boot_count);
        Arc::new(SimDisk { shared: Arc::clone(&self.shared), boot_count })
    }

    fn state(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.shared.state();
        state.check_alive(self.boot_count)?;
        Ok(state)
    }

    fn file_handle(&self, inode: InodeId, boot_count: u64) -> Arc<dyn File> {
        Arc::new(SimFile { shared: Arc::clone(&self.shared), inode, boot_count })
    }
}

impl Disk for SimDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.state()?.create_dir(dir)
    }

    fn available_space(&self, _: &Path) -> io::Result<Option<u64>> {
        Ok(self.shared.state().faults_and_counters.reported_available_bytes)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let mut state = self.state()?;
        let inode = state.create(path)?;
        Ok(self.file_handle(inode, state.boot_count))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let mut state = self.state()?;
        let inode = state.find_inode(path)?;
        state.add_handle(inode);
        Ok(self.file_handle(inode, state.boot_count))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state()?.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state()?.remove(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.state()?.list(dir)
    }

    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state()?;
        if !state.dirs.contains(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }

        let children = state.dirs.iter().filter(|path| path.parent() == Some(dir));
        Ok(children.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.shared.lock_state_for_sync();
        state.check_alive(self.boot_count)?;
        state.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn FileLockGuard>> {
        let mut state = self.state()?;
        if !state.locked_paths.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimLock {
            shared: Arc::clone(&self.shared),
            path: path.to_owned(),
            boot_count: state.boot_count,
        }))
    }
}

/// An open file. All operations on it fail after a crash or kill.
struct SimFile {
    shared: Arc<SharedDiskState>,
    inode: InodeId,
    boot_count: u64,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.shared.state().close(self.inode, self.boot_count);
    }
}

impl File for SimFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.shared.state().inode(self.inode, self.boot_count)?.read(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.shared.state().write(self.inode, self.boot_count, offset, bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.shared.lock_state_for_sync().sync(self.inode, self.boot_count)
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.shared.state().drop_cache(self.inode, self.boot_count)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.shared.state().inode(self.inode, self.boot_count)?.visible_bytes.len() as u64)
    }
}

struct SimLock {
    shared: Arc<SharedDiskState>,
    path: PathBuf,
    boot_count: u64,
}

impl FileLockGuard for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        if state.boot_count == self.boot_count {
            state.locked_paths.remove(&self.path);
        }
    }
}
