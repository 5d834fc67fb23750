//! Directories, inodes and counters of a simulated disk.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use super::inode::{Inode, InodeId};

#[derive(Default)]
pub(super) struct DiskState {
    /// Incremented by each simulated crash or process kill, which invalidates the files opened earlier.
    pub(super) boot_count: u64,
    pub(super) dirs: BTreeSet<PathBuf>,
    /// Directory entries as seen by the running process, including unsynced changes.
    pub(super) dir_entries: BTreeMap<PathBuf, InodeId>,
    /// Directory entries that have been synced, and therefore survive a power failure.
    pub(super) durable_dir_entries: BTreeMap<PathBuf, InodeId>,
    /// Directory changes since the last sync of their directory, oldest first.
    pub(super) unsynced_changes: Vec<DirChange>,
    pub(super) inodes: BTreeMap<InodeId, Inode>,
    pub(super) handle_counts: BTreeMap<InodeId, u32>,
    next_inode_id: InodeId,
    pub(super) locked_paths: BTreeSet<PathBuf>,
    pub(super) faults_and_counters: FaultsAndCounters,
}

/// An atomic directory change. A rename removes one entry and adds another.
pub(super) struct DirChange {
    dir: PathBuf,
    pub(super) removed: Option<PathBuf>,
    pub(super) added: Option<(PathBuf, InodeId)>,
}

impl DiskState {
    /// Fails if the power is off. Given the caller's `boot_number`, also fails if the process has since
    /// crashed or been killed.
    pub(super) fn check_alive(&self, boot_number: Option<u64>) -> io::Result<()> {
        if self.faults_and_counters.is_powered_off() {
            return Err(io::Error::other("simulated power failure"));
        }
        if boot_number.is_some_and(|boot| boot != self.boot_count) {
            return Err(io::Error::other("simulated process has terminated"));
        }
        Ok(())
    }

    pub(super) fn inode(&self, id: InodeId, boot_number: u64) -> io::Result<&Inode> {
        self.check_alive(Some(boot_number))?;
        Ok(&self.inodes[&id])
    }

    pub(super) fn create_dir(&mut self, dir: &Path) -> io::Result<()> {
        self.faults_and_counters.count_operation()?;
        self.dirs.extend(dir.ancestors().map(Path::to_owned));
        Ok(())
    }

    pub(super) fn create(&mut self, path: &Path) -> io::Result<InodeId> {
        self.faults_and_counters.count_operation()?;
        let dir = dir_of(path);
        if !self.dirs.contains(&dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let id = self.next_inode_id;
        self.next_inode_id += 1;
        self.inodes.insert(id, Inode::default());
        self.add_handle(id);
        self.dir_entries.insert(path.to_owned(), id);
        self.unsynced_changes.push(DirChange { dir, removed: None, added: Some((path.to_owned(), id)) });
        self.drop_orphan_inodes();
        Ok(id)
    }

    pub(super) fn find_inode(&self, path: &Path) -> io::Result<InodeId> {
        self.dir_entries.get(path).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub(super) fn add_handle(&mut self, id: InodeId) {
        *self.handle_counts.entry(id).or_default() += 1;
    }

    pub(super) fn close(&mut self, id: InodeId, boot_number: u64) {
        if boot_number == self.boot_count
            && let Some(count) = self.handle_counts.get_mut(&id)
        {
            *count -= 1;
            if *count == 0 {
                self.handle_counts.remove(&id);
                self.drop_orphan_inodes();
            }
        }
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.faults_and_counters.count_operation()?;
        let id = self.dir_entries.remove(from).ok_or(io::ErrorKind::NotFound)?;
        self.dir_entries.insert(to.to_owned(), id);
        let removed = Some(from.to_owned());
        let added = Some((to.to_owned(), id));
        self.unsynced_changes.push(DirChange { dir: dir_of(to), removed, added });
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.faults_and_counters.count_operation()?;
        self.dir_entries.remove(path).ok_or(io::ErrorKind::NotFound)?;
        self.unsynced_changes.push(DirChange {
            dir: dir_of(path),
            removed: Some(path.to_owned()),
            added: None,
        });
        Ok(())
    }

    pub(super) fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        if !self.dirs.contains(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let children = self.dir_entries.keys().filter(|path| path.parent() == Some(dir));
        Ok(children.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    pub(super) fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        self.faults_and_counters.count_operation()?;
        self.faults_and_counters.count_sync()?;
        for change in self.unsynced_changes.extract_if(.., |change| change.dir == dir) {
            change.apply(&mut self.durable_dir_entries);
        }
        self.drop_orphan_inodes();
        Ok(())
    }

    pub(super) fn write(
        &mut self,
        id: InodeId,
        boot_number: u64,
        offset: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        self.inode(id, boot_number)?;
        let offset = usize::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput)?;
        let power_result = self.faults_and_counters.count_operation();
        self.check_capacity(id, offset + bytes.len())?;
        self.faults_and_counters.write_count += 1;
        // A write interrupted by a power failure may still reach the device.
        self.inodes.get_mut(&id).expect("inode was looked up above").write(offset, bytes);
        power_result
    }

    pub(super) fn sync(&mut self, id: InodeId, boot_number: u64) -> io::Result<()> {
        self.inode(id, boot_number)?;
        self.faults_and_counters.count_operation()?;
        let inode = self.inodes.get_mut(&id).expect("inode was looked up above");
        let injected_failure = self.faults_and_counters.failing_inode.take_if(|failing| *failing == id);
        if let Err(error) =
            injected_failure.map_or_else(|| self.faults_and_counters.count_sync(), |_| Err(device_error()))
        {
            inode.discard_unsynced();
            return Err(error);
        }
        inode.sync();
        Ok(())
    }

    pub(super) fn drop_cache(&mut self, id: InodeId, boot_number: u64) -> io::Result<()> {
        self.inode(id, boot_number)?;
        self.inodes.get_mut(&id).expect("inode was looked up above").drop_cache();
        Ok(())
    }

    fn check_capacity(&mut self, id: InodeId, write_end: usize) -> io::Result<()> {
        let other_file_lens = self
            .inodes
            .iter()
            .filter(|(other_id, _)| **other_id != id)
            .map(|(_, inode)| inode.visible_bytes.len());
        let current_len = self.inodes[&id].visible_bytes.len();
        match self.faults_and_counters.capacity_bytes {
            Some(capacity)
                if write_end > current_len && other_file_lens.sum::<usize>() + write_end > capacity =>
            {
                self.faults_and_counters.refused_write_count += 1;
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }

    /// Frees inodes that have no open handle and no visible, durable or unsynced directory entry.
    pub(super) fn drop_orphan_inodes(&mut self) {
        let DiskState { inodes, dir_entries, durable_dir_entries, unsynced_changes, handle_counts, .. } =
            self;
        let mut reachable: BTreeSet<InodeId> =
            dir_entries.values().chain(durable_dir_entries.values()).copied().collect();
        reachable
            .extend(unsynced_changes.iter().filter_map(|change| change.added.as_ref()).map(|(_, id)| *id));
        reachable.extend(handle_counts.keys());
        inodes.retain(|id, _| reachable.contains(id));
    }
}

impl DirChange {
    pub(super) fn apply(self, dir_entries: &mut BTreeMap<PathBuf, InodeId>) {
        if let Some(removed) = self.removed {
            dir_entries.remove(&removed);
        }
        if let Some((path, id)) = self.added {
            dir_entries.insert(path, id);
        }
    }
}

fn dir_of(path: &Path) -> PathBuf {
    path.parent().map(Path::to_owned).unwrap_or_default()
}

/// Pending faults and operation counters.
#[derive(Default)]
pub(super) struct FaultsAndCounters {
    /// Number of operations that succeed before the power fails.
    pub(super) operations_until_power_cut: Option<u64>,
    /// Number of syncs that succeed before one fails.
    pub(super) syncs_until_failure: Option<u64>,
    /// The file whose next sync fails.
    pub(super) failing_inode: Option<InodeId>,
    pub(super) is_sync_stalled: bool,
    pub(super) capacity_bytes: Option<usize>,
    pub(super) reported_available_bytes: Option<u64>,
    pub(super) write_count: u64,
    /// Number of writes rejected for lack of space.
    pub(super) refused_write_count: u64,
    pub(super) sync_count: u64,
    pub(super) failed_sync_count: u64,
}

impl FaultsAndCounters {
    /// Counts one mutating operation. Fails once the power is off.
    fn count_operation(&mut self) -> io::Result<()> {
        match &mut self.operations_until_power_cut {
            Some(0) => Err(io::Error::other("simulated power failure")),
            Some(remaining) => {
                *remaining -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub(super) fn is_powered_off(&self) -> bool {
        self.operations_until_power_cut == Some(0)
    }

    fn count_sync(&mut self) -> io::Result<()> {
        self.sync_count += 1;
        match &mut self.syncs_until_failure {
            Some(0) => {
                self.syncs_until_failure = None;
                self.failed_sync_count += 1;
                Err(device_error())
            }
            Some(remaining) => {
                *remaining -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub(super) fn power_on(&mut self) {
        *self = FaultsAndCounters {
            capacity_bytes: self.capacity_bytes,
            write_count: self.write_count,
            refused_write_count: self.refused_write_count,
            sync_count: self.sync_count,
            failed_sync_count: self.failed_sync_count,
            ..FaultsAndCounters::default()
        };
    }
}

fn device_error() -> io::Error {
    io::Error::other("simulated device I/O error")
}
