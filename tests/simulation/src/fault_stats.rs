//! Counts injected faults and how many of them take effect.
//!
//! Many faults have no effect: the node to kill is already down, a cut link carries no traffic, or a process
//! exits before its scheduled fault.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Injected and effective fault counts by fault name. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct FaultStats(Arc<Mutex<BTreeMap<&'static str, FaultCounts>>>);

#[derive(Clone, Copy, Debug, Default)]
struct FaultCounts {
    injected: u64,
    effective: u64,
}

impl FaultStats {
    fn lock_counts(&self) -> MutexGuard<'_, BTreeMap<&'static str, FaultCounts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an injected fault and returns a handle for reporting its effect.
    pub(crate) fn record_injected(&self, name: &'static str) -> FaultHandle {
        self.lock_counts().entry(name).or_default().injected += 1;
        FaultHandle(Arc::new(InjectedFault {
            name,
            stats: self.clone(),
            is_effective: AtomicBool::new(false),
        }))
    }

    /// Returns whether any fault was injected, with or without effect.
    pub(crate) fn has_injected_faults(&self) -> bool {
        self.lock_counts().values().any(|counts| counts.injected > 0)
    }

    /// Returns whether any fault took effect.
    pub(crate) fn has_effective_faults(&self) -> bool {
        self.lock_counts().values().any(|counts| counts.effective > 0)
    }

    /// Returns two labelled counts for each fault name: how often it was injected, and how often it took
    /// effect.
    pub(crate) fn labelled_counts(&self) -> Vec<(String, u64)> {
        let counts_by_fault = self.lock_counts();
        let labelled_counts = counts_by_fault.iter().flat_map(|(name, counts)| {
            [
                (format!("faults injected: {name}"), counts.injected),
                (format!("faults effective: {name}"), counts.effective),
            ]
        });
        labelled_counts.collect()
    }
}

/// A handle to one injected fault. Clones refer to the same fault.
#[derive(Clone, Debug)]
pub(crate) struct FaultHandle(Arc<InjectedFault>);

#[derive(Debug)]
struct InjectedFault {
    name: &'static str,
    stats: FaultStats,
    is_effective: AtomicBool,
}

impl FaultHandle {
    /// Records that the fault took effect. Only the first call counts.
    pub(crate) fn mark_effective(&self) {
        if !self.0.is_effective.swap(true, Ordering::Relaxed) {
            self.0.stats.lock_counts().entry(self.0.name).or_default().effective += 1;
        }
    }
}
