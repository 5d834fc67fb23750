//! Seeded pseudo-random numbers (SplitMix64).

/// Generator state, initially the seed.
pub(crate) struct SeededRng(pub u64);

impl SeededRng {
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..end`, or 0 if `end` is 0.
    pub(crate) fn next_below(&mut self, end: usize) -> usize {
        usize::try_from(self.next() % end.max(1) as u64).expect("remainder fits in usize")
    }

    /// Returns random bytes with a random length of at most `len_max`.
    pub(crate) fn next_bytes(&mut self, len_max: usize) -> Vec<u8> {
        (0..self.next_below(len_max + 1)).map(|_| self.next().to_le_bytes()[0]).collect()
    }
}
