//! Limits the machine to two concurrent clusters.
//!
//! One cluster leaves two cores mostly idle while it waits for elections. Three would load the machine enough
//! to miss election timeouts.

use std::fs::{File, OpenOptions, TryLockError};
use std::time::Duration;

use crate::built;

/// Maximum number of concurrent clusters.
const PLACES: u16 = 2;
/// Interval between polls for a free slot.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Permission to run a cluster, released on drop.
///
/// Slots are file locks, so they work across threads and test binaries and are released when the process
/// exits.
#[derive(Debug)]
pub(crate) struct Turn {
    /// Lowest slot held. Each slot has its own port range.
    pub(crate) place: u16,
    _locks: Vec<File>,
}

impl Turn {
    /// Blocks until a slot is free, and takes it.
    pub(crate) fn take() -> Turn {
        let mut places: Vec<File> = (0..PLACES).map(open).collect();
        loop {
            for place in 0..PLACES {
                match places[usize::from(place)].try_lock() {
                    Ok(()) => return Turn { place, _locks: vec![places.remove(usize::from(place))] },
                    Err(TryLockError::WouldBlock) => {}
                    Err(TryLockError::Error(error)) => panic!("cannot lock slot file: {error}"),
                }
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// Blocks until it holds all slots, for a test that needs the whole machine.
    pub(crate) fn take_alone() -> Turn {
        // No deadlock is possible: exclusive callers lock in the same order, and the holder of a single slot
        // never waits for another.
        let places: Vec<File> = (0..PLACES).map(open).collect();
        places.iter().for_each(|place| place.lock().expect("slot file can be locked"));
        Turn { place: 0, _locks: places }
    }
}

fn open(place: u16) -> File {
    let path = built::scratch().join(format!("cluster-{place}.lock"));
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
    file.expect("scratch directory is writable")
}
