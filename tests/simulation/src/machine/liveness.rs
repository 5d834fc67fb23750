//! Tracks whether a simulated process has crashed. Its tasks may keep running after the crash, but they can
//! no longer affect the disk or other machines.
//!
//! A process is observable only through its effects: disk operations, network messages and responses. Crashes
//! anywhere between two consecutive effects look the same, so the simulation only needs to crash a process
//! just before an effect.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft::disk::SimDisk;

const CRASHED_AT_DISK: &str = "crashed before a write, sync or rename";
const CRASHED_AT_SEND: &str = "crashed before sending a message or response";

/// The kind of effect before which a scheduled crash occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrashPoint {
    Disk,
    Network,
}

/// Whether one simulated process is still alive, and what ended it otherwise.
pub(crate) struct ProcessLiveness {
    disk: SimDisk,
    /// Number of messages and responses that the process may send before it crashes.
    sends_left: AtomicU64,
    termination_cause: Mutex<Option<String>>,
}

impl std::fmt::Debug for ProcessLiveness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Liveness").field("cause", &*self.lock_termination_cause()).finish_non_exhaustive()
    }
}

impl ProcessLiveness {
    pub(crate) fn new(disk: SimDisk) -> Arc<ProcessLiveness> {
        Arc::new(ProcessLiveness {
            disk,
            sends_left: AtomicU64::new(u64::MAX),
            termination_cause: Mutex::default(),
        })
    }

    fn lock_termination_cause(&self) -> MutexGuard<'_, Option<String>> {
        self.termination_cause.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the process has not been terminated and its disk still has power.
    pub(crate) fn is_alive(&self) -> bool {
        self.lock_termination_cause().is_none() && !self.disk.is_powered_off()
    }

    /// Accounts for one outgoing message or response. Returns `false` if the process crashed before sending
    /// it.
    pub(crate) fn try_count_send(&self) -> bool {
        if !self.is_alive() {
            return false;
        }
        let sends_left = self.sends_left.load(Ordering::Relaxed);
        if sends_left == 0 {
            self.terminate(CRASHED_AT_SEND);
            return false;
        }
        self.sends_left
            .store(sends_left.saturating_sub(u64::from(sends_left != u64::MAX)), Ordering::Relaxed);
        true
    }

    /// Schedules a crash after `sends` more messages or responses.
    pub(crate) fn crash_after_sends(&self, sends: u64) {
        self.sends_left.store(sends, Ordering::Relaxed);
    }

    /// Terminates the process. None of its later operations reach the disk.
    pub(crate) fn terminate(&self, cause: &str) {
        let cause = if self.disk.is_powered_off() { CRASHED_AT_DISK } else { cause };
        self.lock_termination_cause().get_or_insert_with(|| cause.to_owned());
        self.disk.cut_power_after(0);
    }

    pub(crate) fn termination_cause(&self) -> String {
        self.lock_termination_cause().clone().unwrap_or_else(|| CRASHED_AT_DISK.to_owned())
    }

    /// Returns where a scheduled crash hit the process, or `None` if it ended for another reason.
    pub(crate) fn crash_point(&self) -> Option<CrashPoint> {
        match self.termination_cause().as_str() {
            CRASHED_AT_DISK => Some(CrashPoint::Disk),
            CRASHED_AT_SEND => Some(CrashPoint::Network),
            _ => None,
        }
    }
}

/// The liveness of each node's current process.
#[derive(Clone, Debug, Default)]
pub(crate) struct LiveProcesses(Arc<Mutex<BTreeMap<u64, Arc<ProcessLiveness>>>>);

impl LiveProcesses {
    fn lock_processes(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ProcessLiveness>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn register(&self, node: u64, liveness: Arc<ProcessLiveness>) {
        self.lock_processes().insert(node, liveness);
    }

    pub(crate) fn get(&self, node: u64) -> Option<Arc<ProcessLiveness>> {
        self.lock_processes().get(&node).filter(|liveness| liveness.is_alive()).cloned()
    }
}
