//! Simulated power loss and process kills.

use super::SimDisk;
use super::rng::SplitMix64;
use super::state::State;

impl SimDisk {
    /// Simulates a power loss and reboot.
    ///
    /// Synced data and directory entries survive. For each unsynced change, `seed` determines whether it is
    /// lost, kept, torn or garbled. Open files become invalid and locks are released.
    pub fn crash(&self, seed: u64) {
        let mut rng = SplitMix64::new(seed);
        let mut state = self.shared.state();
        for inode in state.inodes.values_mut() {
            inode.crash(&mut rng);
        }
        for change in std::mem::take(&mut state.unsynced_names) {
            if rng.next_bool() {
                change.apply(&mut state.durable_names);
            }
        }
        state.names = state.durable_names.clone();
        self.reboot(state);
    }

    /// Simulates `kill -9` on a machine that keeps running. Unsynced writes remain readable but are still not
    /// durable. Open files become invalid and locks are released.
    pub fn kill(&self) {
        let state = self.shared.state();
        self.reboot(state);
    }

    fn reboot(&self, mut state: std::sync::MutexGuard<'_, State>) {
        state.boot += 1;
        state.locks.clear();
        state.faults.power_on();
        state.clear_handles();
        state.drop_orphans();
        drop(state);
        self.shared.syncs_resumed.notify_all();
    }
}
