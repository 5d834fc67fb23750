//! Lock-free minimum of the samples in the current and previous 500 ms windows.

use std::sync::atomic::{AtomicU64, Ordering};

/// Window length. A sample counts for between one and two windows.
const SPAN_US: u64 = 500_000;

/// Minimums of two consecutive windows, each packed as window number (high 32 bits) and value.
#[derive(Debug, Default)]
pub(crate) struct Lately([AtomicU64; 2]);

impl Lately {
    /// Records a sample taken at `now`, in microseconds of any monotonic clock.
    pub(crate) fn record(&self, now: u64, value: u64) {
        let span = now / SPAN_US;
        let measured = packed(span, value);
        // A value from an earlier window is always overwritten.
        let least = |kept: u64| (of_span(kept, span).is_none() || measured < kept).then_some(measured);
        // `Err` only means that the stored value is already the minimum.
        let _kept = self.place(span).fetch_update(Ordering::Relaxed, Ordering::Relaxed, least);
    }

    /// Returns the minimum, or `None` if neither window has a sample.
    pub(crate) fn least(&self, now: u64) -> Option<u64> {
        let span = now / SPAN_US;
        let of = |span| of_span(self.place(span).load(Ordering::Relaxed), span);
        [Some(span), span.checked_sub(1)].into_iter().flatten().filter_map(of).min()
    }

    fn place(&self, span: u64) -> &AtomicU64 {
        &self.0[usize::from(span % 2 == 1)]
    }
}

/// Stores `window + 1`, so that a zeroed slot matches no window.
fn packed(span: u64, value: u64) -> u64 {
    (span + 1) << 32 | value.min(u64::from(u32::MAX))
}

/// Returns the value in `stored` if it belongs to `window`.
fn of_span(kept: u64, span: u64) -> Option<u64> {
    (kept >> 32 == (span + 1) & u64::from(u32::MAX)).then_some(kept & u64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_counts_for_a_span_or_two() {
        let lately = Lately::default();
        assert_eq!(lately.least(0), None);
        for (now, value) in [(10, 70), (20, 30), (30, 50)] {
            lately.record(now, value);
        }
        assert_eq!(lately.least(40), Some(30));
        lately.record(SPAN_US, 90);
        assert_eq!(lately.least(SPAN_US), Some(30));
        assert_eq!(lately.least(SPAN_US * 2), Some(90));
        lately.record(SPAN_US * 2, 80);
        assert_eq!(lately.least(SPAN_US * 2), Some(80));
        assert_eq!(lately.least(SPAN_US * 4), None);
        lately.record(SPAN_US * 4, u64::MAX);
        assert_eq!(lately.least(SPAN_US * 4), Some(u64::from(u32::MAX)));
    }
}
