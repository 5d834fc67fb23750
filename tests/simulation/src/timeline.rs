//! Records the events of a simulation run as readable lines and as a hash. The hash is used to compare runs.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Arguments;

use crate::clock::SimClock;

/// Number of recent lines that are kept, to be shown if the run fails.
const RECENT_LINES_MAX: usize = 400;

/// The recent events, the hash of all events, and the named counters of a simulation run.
#[derive(Debug)]
pub(crate) struct RunTimeline {
    clock: SimClock,
    hash: Cell<u64>,
    is_verbose: bool,
    recent_lines: RefCell<VecDeque<String>>,
    counts: RefCell<BTreeMap<&'static str, u64>>,
}

impl RunTimeline {
    /// Creates a timeline. If `is_verbose`, each line is also printed to stderr.
    pub(crate) fn new(clock: SimClock, is_verbose: bool) -> RunTimeline {
        RunTimeline {
            clock,
            hash: Cell::new(0xcbf2_9ce4_8422_2325),
            is_verbose,
            recent_lines: RefCell::default(),
            counts: RefCell::default(),
        }
    }

    /// Appends a timestamped line and adds it to the hash.
    pub(crate) fn log(&self, line: Arguments<'_>) {
        let text = format!("{:>7} {line}", self.clock.now_ms());
        self.hash_bytes(text.as_bytes());
        if self.is_verbose {
            eprintln!("{text}");
        }
        let mut lines = self.recent_lines.borrow_mut();
        if lines.len() == RECENT_LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(text);
    }

    /// Adds `bytes` to the hash without logging a line.
    pub(crate) fn hash_bytes(&self, bytes: &[u8]) {
        let hash = bytes
            .iter()
            .fold(self.hash.get(), |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
        self.hash.set(hash);
    }

    /// Adds the current time and `numbers` to the hash.
    pub(crate) fn hash_numbers(&self, numbers: &[u64]) {
        self.hash_bytes(&self.clock.now_ms().to_le_bytes());
        numbers.iter().for_each(|number| self.hash_bytes(&number.to_le_bytes()));
    }

    pub(crate) fn increment(&self, counter: &'static str) {
        self.increment_by(counter, 1);
    }

    pub(crate) fn increment_by(&self, counter: &'static str, amount: u64) {
        *self.counts.borrow_mut().entry(counter).or_default() += amount;
    }

    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        self.counts.borrow().iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }

    /// Returns the hash of all events so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hash.get()
    }

    /// Returns the most recent lines.
    pub(crate) fn recent_lines(&self) -> Vec<String> {
        self.recent_lines.borrow().iter().cloned().collect()
    }
}
