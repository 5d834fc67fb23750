//! Limits the machine to two concurrent clusters.
//!
//! One cluster leaves two cores mostly idle while it waits for elections. Three would load the machine enough
//! to miss election timeouts.

use std::fs::{File, OpenOptions, TryLockError};
use std::time::Duration;

use crate::build_paths;

/// Maximum number of concurrent clusters.
const SLOTS: u16 = 2;
/// Interval between polls for a free slot.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Permission to run a cluster, released on drop.
///
/// Slots are file locks, so they work across threads and test binaries and are released when the process
/// exits.
#[derive(Debug)]
pub(crate) struct ClusterSlot {
    /// Lowest slot held. Each slot has its own port range.
    pub(crate) index: u16,
    _locks: Vec<File>,
}

impl ClusterSlot {
    /// Blocks until a slot is free, and takes it.
    pub(crate) fn acquire() -> ClusterSlot {
        let mut files: Vec<File> = (0..SLOTS).map(open_lock_file).collect();
        loop {
            for index in 0..SLOTS {
                match files[usize::from(index)].try_lock() {
                    Ok(()) => return ClusterSlot { index, _locks: vec![files.remove(usize::from(index))] },
                    Err(TryLockError::WouldBlock) => {}
                    Err(TryLockError::Error(error)) => panic!("cannot lock slot file: {error}"),
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Blocks until it holds all slots, for a test that needs the whole machine.
    pub(crate) fn acquire_all() -> ClusterSlot {
        // No deadlock is possible: exclusive callers lock in the same order, and the holder of a single slot
        // never waits for another.
        let files: Vec<File> = (0..SLOTS).map(open_lock_file).collect();
        files.iter().for_each(|file| file.lock().expect("slot file can be locked"));
        ClusterSlot { index: 0, _locks: files }
    }
}

fn open_lock_file(index: u16) -> File {
    let path = build_paths::scratch_dir().join(format!("cluster-{index}.lock"));
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
    file.expect("scratch directory is writable")
}
