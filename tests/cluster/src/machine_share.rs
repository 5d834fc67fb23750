//! Limits how many test clusters run at once, so that CPU contention does not cause unwanted Raft elections.
//!
//! The limit is sized for a two-core machine, which can run two clusters under load or four mostly idle ones.
//! `.cargo/config.toml` sets the number of test threads to match.

use std::fs::{File, OpenOptions, TryLockError};
use std::time::Duration;

use crate::environment::scratch_dir;

/// Number of slots (equal shares of CPU capacity) that the machine is divided into.
pub(crate) const SLOT_COUNT: u16 = 4;
/// Interval between polls for a free slot.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How much of the machine a cluster needs.
#[derive(Clone, Copy, Debug)]
pub enum MachineShare {
    /// For tests that mostly wait, and send at most a few hundred requests per second.
    Quarter,
    Half,
    /// For measurements, and for tests that cannot tolerate an election caused by CPU contention.
    Whole,
}

/// Permission to run a cluster, released on drop.
///
/// Slots are file locks, so they work across threads and test binaries and are released when the process
/// exits.
#[derive(Debug)]
pub(crate) struct ClusterPermit {
    /// The index of one of the locked slots. It selects the cluster's port range.
    pub(crate) index: u16,
    _locks: Vec<File>,
}

impl ClusterPermit {
    /// Blocks until the caller has locked enough slots for `share`.
    pub(crate) fn acquire(share: MachineShare) -> ClusterPermit {
        let needed_slot_count = usize::from(match share {
            MachineShare::Quarter => SLOT_COUNT / 4,
            MachineShare::Half => SLOT_COUNT / 2,
            MachineShare::Whole => SLOT_COUNT,
        });
        // One caller collects slots at a time. Otherwise two could deadlock with some slots each, and small
        // shares could starve a large one.
        let queue_lock_file = open_lock_file("queue");
        queue_lock_file.lock().expect("queue file can be locked");
        let mut locks = Vec::new();
        loop {
            for index in 0..SLOT_COUNT {
                // A lock belongs to one open file handle. Reopening a slot that this caller already holds
                // therefore finds it locked, and the slot is not counted twice.
                let file = open_lock_file(&index.to_string());
                match file.try_lock() {
                    Ok(()) => locks.push(file),
                    Err(TryLockError::WouldBlock) => {}
                    Err(TryLockError::Error(error)) => panic!("cannot lock slot file: {error}"),
                }
                if locks.len() == needed_slot_count {
                    return ClusterPermit { index, _locks: locks };
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn open_lock_file(name: &str) -> File {
    let path = scratch_dir().join(format!("cluster-{name}.lock"));
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
    file.expect("scratch directory is writable")
}
