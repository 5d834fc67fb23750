//! Seeded random number generator. The same seed reproduces the same simulation run.

use std::cell::Cell;
use std::ops::RangeInclusive;

/// Step between two splitmix64 states.
pub(crate) const SPLITMIX_INCREMENT: u64 = 0x9e37_79b9_7f4a_7c15;

/// A splitmix64 generator.
#[derive(Debug)]
pub(crate) struct SimRng(Cell<u64>);

impl SimRng {
    pub(crate) fn new(seed: u64) -> SimRng {
        SimRng(Cell::new(seed))
    }

    /// Derives an independent generator from the next number of `self`. The text of `purpose` is part of the
    /// new seed, so changing that text changes every simulation run.
    pub(crate) fn fork(&self, purpose: &str) -> SimRng {
        let seed = purpose
            .bytes()
            .fold(self.next_u64(), |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        SimRng::new(seed)
    }

    pub(crate) fn next_u64(&self) -> u64 {
        let state = self.0.get().wrapping_add(SPLITMIX_INCREMENT);
        self.0.set(state);
        splitmix_output(state)
    }

    /// Returns a number less than `bound`, which must be at least 1.
    pub(crate) fn below(&self, bound: u64) -> u64 {
        self.next_u64() % bound
    }

    /// Returns a number in `range`, which must not be empty.
    pub(crate) fn in_range(&self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.below(range.end() - range.start() + 1)
    }

    /// Returns `true` with a probability of `percent`%.
    pub(crate) fn percent_chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Returns a random element of `items`, which must not be empty.
    pub(crate) fn choose<'a, T>(&self, items: &'a [T]) -> &'a T {
        let index = usize::try_from(self.below(items.len() as u64)).expect("an index fits in usize");
        &items[index]
    }

    pub(crate) fn shuffle<T>(&self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = usize::try_from(self.below(last as u64 + 1)).expect("an index fits in usize");
            items.swap(last, other);
        }
    }
}

/// Returns the splitmix64 output for `state`.
pub(crate) fn splitmix_output(state: u64) -> u64 {
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
