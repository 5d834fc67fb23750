//! Bucket bounds and units of a histogram.

/// Bucket layout for integer values. Durations are recorded in microseconds and exported in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scale {
    bounds: &'static [u64],
    /// Recorded units per exported unit.
    per_unit: f64,
}

impl Scale {
    /// Scale for request latencies from 0.1 ms to 10 s, with three buckets per decade. The latency targets of
    /// 50 ms and 100 ms are bucket bounds.
    pub const LATENCY: Scale = Scale::micros(&[
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
        2_500_000, 5_000_000, 10_000_000,
    ]);

    /// Creates a duration scale from ascending upper bounds in microseconds, plus an overflow bucket.
    pub const fn micros(bounds: &'static [u64]) -> Scale {
        Scale { bounds, per_unit: 1e6 }
    }

    /// Like [`Scale::micros`], for unitless values.
    pub const fn counts(bounds: &'static [u64]) -> Scale {
        Scale { bounds, per_unit: 1.0 }
    }

    /// Returns the number of buckets, including the overflow bucket.
    pub(crate) fn bucket_count(&self) -> usize {
        self.bounds.len() + 1
    }

    /// Returns the first bucket whose upper bound is at least `value`.
    pub(crate) fn bucket_index(&self, value: u64) -> usize {
        self.bounds.partition_point(|&bound| bound < value)
    }

    /// Returns the upper bounds of all buckets in the exported unit.
    pub(crate) fn bounds(&self) -> impl Iterator<Item = f64> {
        self.bounds.iter().map(|&bound| self.to_exported(bound)).chain([f64::INFINITY])
    }

    /// Converts a recorded value to the exported unit.
    #[expect(clippy::cast_precision_loss, reason = "precision beyond 2^53 is irrelevant for metrics")]
    pub(crate) fn to_exported(self, recorded: u64) -> f64 {
        recorded as f64 / self.per_unit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upper_bounds_are_inclusive() {
        let scale = Scale::counts(&[1, 10, 100]);
        let buckets = [0, 1, 2, 10, 11, 100, 101, u64::MAX].map(|value| scale.bucket_index(value));
        assert_eq!((buckets, scale.bucket_count()), ([0, 0, 1, 1, 2, 2, 3, 3], 4));
    }

    #[test]
    fn bounds_export_as_round_seconds() {
        let exported: Vec<String> = Scale::LATENCY.bounds().map(|bound| bound.to_string()).collect();
        assert_eq!(exported[..4], ["0.0001", "0.00025", "0.0005", "0.001"]);
        assert_eq!(exported[exported.len() - 2..], ["10", "inf"]);
    }
}
