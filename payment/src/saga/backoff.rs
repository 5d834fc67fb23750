//! Exponential backoff with jitter, so that tasks that failed together do not retry together.

use engine::LogDuration;

/// Deterministic random number generator: SplitMix64 (Steele, Lea and Flood, 2014).
#[derive(Clone, Debug)]
pub(super) struct Jitter(u64);

impl Jitter {
    pub(super) fn new(seed: u64) -> Jitter {
        Jitter(seed)
    }

    /// Returns a random duration between half of `delay` and `delay`.
    pub(super) fn equal_jitter(&mut self, delay: LogDuration) -> LogDuration {
        let half = delay.0 / 2;
        LogDuration(delay.0 - self.next_u64() % (half + 1))
    }

    /// Returns a random duration between zero and `delay`.
    pub(super) fn full_jitter(&mut self, delay: LogDuration) -> LogDuration {
        LogDuration(self.next_u64() % delay.0.saturating_add(1))
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }
}

/// Returns `initial * 2^exponent`, limited to `cap`.
pub(super) fn exponential(initial: LogDuration, exponent: u32, cap: LogDuration) -> LogDuration {
    let factor = 1_u64.checked_shl(exponent).unwrap_or(u64::MAX);
    LogDuration(initial.0.saturating_mul(factor).min(cap.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_cap() {
        let waits = [0, 1, 2, 3, 4, 63, 64, 1_000]
            .map(|exponent| exponential(LogDuration(500), exponent, LogDuration(5_000)).0);
        assert_eq!(waits, [500, 1_000, 2_000, 4_000, 5_000, 5_000, 5_000, 5_000]);
    }

    #[test]
    fn equal_jitter_is_bounded_and_deterministic() {
        let sample = |seed| {
            let mut jitter = Jitter::new(seed);
            (0..1_000).map(|_| jitter.equal_jitter(LogDuration(1_000)).0).collect::<Vec<_>>()
        };
        let waits = sample(7);
        assert!(waits.iter().all(|wait| (500..=1_000).contains(wait)));
        assert!(waits.iter().any(|wait| *wait < 550) && waits.iter().any(|wait| *wait > 950));
        assert_eq!(waits, sample(7));
        assert_ne!(waits, sample(8));
    }
}
