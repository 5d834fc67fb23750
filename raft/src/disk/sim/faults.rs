//! Methods of [`SimDisk`] with which tests crash it, inject faults and inspect it.

use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

use super::SimDisk;
use super::inode::{Inode, SplitMix64};
use super::state::DiskState;

impl SimDisk {
    /// Simulates a power loss and reboot.
    ///
    /// Synced data and directory entries survive. For each unsynced change, `seed` determines whether it is
    /// lost, kept, torn or garbled. Open files become invalid and locks are released.
    pub fn crash(&self, seed: u64) {
        let mut rng = SplitMix64(seed);
        let mut state = self.shared.state();
        for inode in state.inodes.values_mut() {
            inode.crash(&mut rng);
        }
        for change in std::mem::take(&mut state.unsynced_changes) {
            if rng.next_bool() {
                change.apply(&mut state.durable_dir_entries);
            }
        }
        state.dir_entries = state.durable_dir_entries.clone();
        self.reboot(state);
    }

    /// Simulates `kill -9` on a machine that keeps running. Unsynced writes remain readable but are still not
    /// durable. Open files become invalid and locks are released.
    pub fn kill(&self) {
        self.reboot(self.shared.state());
    }

    fn reboot(&self, mut state: MutexGuard<'_, DiskState>) {
        state.boot_count += 1;
        state.locked_paths.clear();
        state.faults_and_counters.power_on();
        state.handle_counts.clear();
        state.drop_orphan_inodes();
        drop(state);
        self.shared.syncs_resumed.notify_all();
    }

    /// Cuts the power after `operation_count` more mutating operations (create, write, sync, rename, remove).
    /// Every call then fails until [`SimDisk::crash`] or [`SimDisk::kill`].
    pub fn cut_power_after(&self, operation_count: u64) {
        self.shared.state().faults_and_counters.operations_until_power_cut = Some(operation_count);
    }

    pub fn is_powered_off(&self) -> bool {
        self.shared.state().faults_and_counters.is_powered_off()
    }

    /// Fails one sync after `sync_count` more have succeeded.
    ///
    /// As on Linux, the affected pages are then marked clean: reads still return them, but a later sync does
    /// not write them.
    pub fn fail_sync_after(&self, sync_count: u64) {
        self.shared.state().faults_and_counters.syncs_until_failure = Some(sync_count);
    }

    /// Fails the next sync of the file at `path`, with the same effects as [`SimDisk::fail_sync_after`].
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn fail_next_sync_of(&self, path: &Path) {
        let mut state = self.shared.state();
        let id = *state.dir_entries.get(path).expect("file must exist");
        state.faults_and_counters.failing_inode = Some(id);
    }

    /// Blocks every sync until [`SimDisk::resume_syncs`] is called.
    pub fn stall_syncs(&self) {
        self.shared.state().faults_and_counters.is_sync_stalled = true;
    }

    pub fn resume_syncs(&self) {
        self.shared.state().faults_and_counters.is_sync_stalled = false;
        self.shared.syncs_resumed.notify_all();
    }

    /// Limits the total size of all files, or removes the limit if `bytes` is `None`. A write that would
    /// exceed it fails with `StorageFull`.
    pub fn set_capacity(&self, bytes: Option<usize>) {
        self.shared.state().faults_and_counters.capacity_bytes = bytes;
    }

    /// Sets the result of `available_space`, which is otherwise unknown. It does not limit writes.
    pub fn report_available_space(&self, bytes: u64) {
        self.shared.state().faults_and_counters.reported_available_bytes = Some(bytes);
    }

    pub fn write_count(&self) -> u64 {
        self.shared.state().faults_and_counters.write_count
    }

    /// Returns the number of writes rejected because of [`SimDisk::set_capacity`].
    pub fn refused_write_count(&self) -> u64 {
        self.shared.state().faults_and_counters.refused_write_count
    }

    /// Returns the number of syncs that failed because of [`SimDisk::fail_sync_after`].
    pub fn failed_sync_count(&self) -> u64 {
        self.shared.state().faults_and_counters.failed_sync_count
    }

    /// Returns the number of file and directory syncs so far.
    pub fn sync_count(&self) -> u64 {
        self.shared.state().faults_and_counters.sync_count
    }

    /// Durably flips one bit (0 to 7) of the byte at `offset`. Does nothing if `offset` is past the end of
    /// the file.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn flip_bit(&self, path: &Path, offset: usize, bit: u8) {
        self.with_inode(path, |inode| inode.flip_bit(offset, bit));
    }

    /// Durably truncates a file to `len` bytes.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn truncate(&self, path: &Path, len: usize) {
        self.with_inode(path, |inode| inode.truncate(len));
    }

    /// Returns a file's contents, including unsynced writes.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn contents(&self, path: &Path) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.with_inode(path, |inode| bytes.clone_from(&inode.visible_bytes));
        bytes
    }

    /// Returns the sorted paths of all visible files.
    pub fn file_paths(&self) -> Vec<PathBuf> {
        self.shared.state().dir_entries.keys().cloned().collect()
    }

    fn with_inode(&self, path: &Path, visit: impl FnOnce(&mut Inode)) {
        let mut state = self.shared.state();
        let id = *state.dir_entries.get(path).expect("file must exist");
        visit(state.inodes.get_mut(&id).expect("directory entry refers to an inode"));
    }
}
