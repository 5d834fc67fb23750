//! Simulated power loss and process kills.

use super::SimDisk;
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

/// The SplitMix64 pseudorandom number generator.
pub(super) struct SplitMix64(u64);

impl SplitMix64 {
    pub(super) fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..bound`. `bound` must not be zero.
    pub(super) fn below(&mut self, bound: usize) -> usize {
        let bound = bound as u64;
        usize::try_from(self.next_u64() % bound).expect("result is less than a usize bound")
    }

    pub(super) fn next_bool(&mut self) -> bool {
        self.next_u64() & 1 == 1
    }
}
