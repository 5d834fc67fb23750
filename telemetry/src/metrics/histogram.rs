//! The atomic histogram type.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::{MetricType, TypedMetric};

use crate::metrics::scale::Scale;

/// A histogram with fixed buckets. Clones share the same counters. Each recording call costs two relaxed
/// atomic additions.
#[derive(Clone)]
pub struct Histogram(Arc<Inner>);

struct Inner {
    scale: Scale,
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram.
    pub fn new(scale: Scale) -> Histogram {
        let counts = (0..scale.bucket_count()).map(|_| AtomicU64::new(0)).collect();
        Histogram(Arc::new(Inner { scale, counts, sum: AtomicU64::new(0) }))
    }

    /// Records one value.
    pub fn record(&self, value: u64) {
        self.record_many(value, 1);
    }

    /// Records `value` `times` times.
    pub fn record_many(&self, value: u64, times: usize) {
        let Inner { scale, counts, sum } = &*self.0;
        let times = times as u64;
        counts[scale.bucket_index(value)].fetch_add(times, Ordering::Relaxed);
        sum.fetch_add(value.saturating_mul(times), Ordering::Relaxed);
    }

    /// Records a duration in microseconds.
    pub fn record_duration(&self, duration: Duration) {
        self.record(micros(duration));
    }

    /// Records `duration` `times` times.
    pub fn record_durations(&self, duration: Duration, times: usize) {
        self.record_many(micros(duration), times);
    }

    /// Returns the number of recorded values.
    pub fn count(&self) -> u64 {
        self.snapshot().count()
    }

    /// Returns the sum of all values, in microseconds for durations.
    pub fn sum(&self) -> u64 {
        self.0.sum.load(Ordering::Relaxed)
    }

    /// Returns the current counts. Under concurrent updates, the buckets and the sum may disagree.
    pub fn snapshot(&self) -> HistogramSnapshot {
        let Inner { scale, counts, sum } = &*self.0;
        let counts = counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        HistogramSnapshot { scale: *scale, counts, sum: sum.load(Ordering::Relaxed) }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl fmt::Debug for Histogram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.snapshot().fmt(f)
    }
}

impl EncodeMetric for Histogram {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.snapshot().encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

/// A point-in-time copy of a histogram.
#[derive(Clone, Debug, PartialEq)]
pub struct HistogramSnapshot {
    pub(crate) scale: Scale,
    /// Count per bucket, not cumulative.
    pub(crate) counts: Vec<u64>,
    pub(crate) sum: u64,
}

impl HistogramSnapshot {
    /// Returns the number of recorded values.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the sum of all values, in microseconds for durations.
    pub fn sum(&self) -> u64 {
        self.sum
    }
}

impl EncodeMetric for HistogramSnapshot {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let buckets: Vec<(f64, u64)> = self.scale.bounds().zip(self.counts.iter().copied()).collect();
        encoder.encode_histogram::<NoLabelSet>(self.scale.to_exported(self.sum), self.count(), &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_values_count_individually() {
        let histogram = Histogram::new(Scale::micros(&[5, 10, 1_000]));
        let handle = histogram.clone();
        histogram.record(5);
        histogram.record_many(6, 10);
        handle.record_duration(Duration::from_millis(1));
        handle.record_durations(Duration::from_secs(1), 2);
        let snapshot = histogram.snapshot();
        assert_eq!((snapshot.count(), snapshot.sum), (14, 2_001_065));
        assert_eq!(snapshot.counts, [1, 10, 1, 2]);
    }

    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use crate::metrics::{Histogram, Scale};

    #[test]
    fn encodes_in_prometheus_format() {
        let histogram = Histogram::new(Scale::micros(&[100, 1_000]));
        [50, 900, 1_000, 7_000].into_iter().for_each(|value| histogram.record(value));
        let mut registry = Registry::default();
        registry.register("wait_seconds", "Waits", histogram);
        let mut text = String::new();
        encode(&mut text, &registry).expect("writing to a String cannot fail");
        for line in [
            "# TYPE wait_seconds histogram",
            "wait_seconds_sum 0.00895",
            "wait_seconds_count 4",
            "wait_seconds_bucket{le=\"0.0001\"} 1",
            "wait_seconds_bucket{le=\"0.001\"} 3",
            "wait_seconds_bucket{le=\"+Inf\"} 4",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }
}
