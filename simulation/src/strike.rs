//! Counts injected faults and how many of them take effect.
//!
//! Many have no effect: the node to kill is already down, a cut link carries no traffic, or a process exits
//! before its scheduled fault.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Injected and effective fault counts by fault name. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Toll(Arc<Mutex<BTreeMap<&'static str, Counts>>>);

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    drawn: u64,
    struck: u64,
}

impl Toll {
    fn map(&self) -> MutexGuard<'_, BTreeMap<&'static str, Counts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an injected fault and returns a handle for reporting its effect.
    pub(crate) fn draw(&self, name: &'static str) -> Strike {
        self.map().entry(name).or_default().drawn += 1;
        Strike(Arc::new(Drawn { name, toll: self.clone(), has_landed: AtomicBool::new(false) }))
    }

    /// Returns whether any fault was injected, with or without effect.
    pub(crate) fn has_drawn(&self) -> bool {
        self.map().values().any(|counts| counts.drawn > 0)
    }

    /// Returns whether any fault took effect.
    pub(crate) fn has_struck(&self) -> bool {
        self.map().values().any(|counts| counts.struck > 0)
    }

    /// Returns the report's counters: `drawn: NAME` for injected faults and `struck: NAME` for effective
    /// ones.
    pub(crate) fn counts(&self) -> Vec<(String, u64)> {
        let map = self.map();
        let each = map.iter().flat_map(|(name, counts)| {
            [(format!("drawn: {name}"), counts.drawn), (format!("struck: {name}"), counts.struck)]
        });
        each.collect()
    }
}

/// A handle to one injected fault. Clones refer to the same fault.
#[derive(Clone, Debug)]
pub(crate) struct Strike(Arc<Drawn>);

#[derive(Debug)]
struct Drawn {
    name: &'static str,
    toll: Toll,
    has_landed: AtomicBool,
}

impl Strike {
    /// Records that the fault took effect. Only the first call counts.
    pub(crate) fn lands(&self) {
        if !self.0.has_landed.swap(true, Ordering::Relaxed) {
            self.0.toll.map().entry(self.0.name).or_default().struck += 1;
        }
    }
}
