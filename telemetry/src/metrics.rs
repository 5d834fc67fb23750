//! Lock-free histograms for metrics. The histograms of `prometheus-client` use a lock, which all requests to
//! an HTTP route would contend on.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::{MetricType, TypedMetric};

/// Bucket layout for integer values. Durations are recorded in microseconds and exported in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BucketLayout {
    bounds: &'static [u64],
    /// Recorded units per exported unit.
    export_divisor: f64,
}

impl BucketLayout {
    /// Buckets for request latencies from 0.1 ms to 10 s, three per factor of ten. The bounds include 50 ms
    /// and 100 ms, because those are the server's latency targets.
    pub const LATENCY: BucketLayout = BucketLayout::from_micros_bounds(&[
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
        2_500_000, 5_000_000, 10_000_000,
    ]);

    /// Creates a layout for durations from ascending upper bounds in microseconds. An overflow bucket is
    /// added.
    pub const fn from_micros_bounds(bounds: &'static [u64]) -> BucketLayout {
        BucketLayout { bounds, export_divisor: 1e6 }
    }

    /// Like [`BucketLayout::from_micros_bounds`], for unitless values.
    pub const fn from_unitless_bounds(bounds: &'static [u64]) -> BucketLayout {
        BucketLayout { bounds, export_divisor: 1.0 }
    }

    /// Returns the upper bounds in the recorded unit (microseconds for durations), without the overflow
    /// bucket.
    pub fn recorded_bounds(&self) -> &'static [u64] {
        self.bounds
    }

    /// Returns the number of buckets, including the overflow bucket.
    fn bucket_count(&self) -> usize {
        self.bounds.len() + 1
    }

    /// Returns the first bucket whose upper bound is at least `value`.
    fn bucket_index(&self, value: u64) -> usize {
        self.bounds.partition_point(|&bound| bound < value)
    }

    /// Returns the upper bounds of all buckets in the exported unit.
    fn exported_bounds(&self) -> impl Iterator<Item = f64> {
        self.bounds.iter().map(|&bound| self.to_exported(bound)).chain([f64::INFINITY])
    }

    /// Converts a recorded value to the exported unit.
    #[expect(clippy::cast_precision_loss, reason = "precision beyond 2^53 is irrelevant for metrics")]
    fn to_exported(self, recorded: u64) -> f64 {
        recorded as f64 / self.export_divisor
    }
}

/// A histogram with fixed buckets. Clones share the same counters. Each recording call costs two relaxed
/// atomic additions.
#[derive(Clone)]
pub struct Histogram(Arc<HistogramCounters>);

struct HistogramCounters {
    layout: BucketLayout,
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    pub fn new(layout: BucketLayout) -> Histogram {
        let counts = (0..layout.bucket_count()).map(|_| AtomicU64::new(0)).collect();
        Histogram(Arc::new(HistogramCounters { layout, counts, sum: AtomicU64::new(0) }))
    }

    pub fn record(&self, value: u64) {
        self.record_many(value, 1);
    }

    pub fn record_many(&self, value: u64, times: usize) {
        let HistogramCounters { layout, counts, sum } = &*self.0;
        let times = times as u64;
        counts[layout.bucket_index(value)].fetch_add(times, Ordering::Relaxed);
        sum.fetch_add(value.saturating_mul(times), Ordering::Relaxed);
    }

    /// Records a duration in microseconds.
    pub fn record_duration(&self, duration: Duration) {
        self.record(saturating_micros(duration));
    }

    pub fn record_durations(&self, duration: Duration, times: usize) {
        self.record_many(saturating_micros(duration), times);
    }

    pub fn count(&self) -> u64 {
        self.snapshot().count()
    }

    /// Returns the sum of all values, in microseconds for durations.
    pub fn sum(&self) -> u64 {
        self.0.sum.load(Ordering::Relaxed)
    }

    /// Returns the current counts. Under concurrent updates, the buckets and the sum may disagree.
    pub fn snapshot(&self) -> HistogramSnapshot {
        let HistogramCounters { layout, counts, sum } = &*self.0;
        let counts = counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        HistogramSnapshot { layout: *layout, counts, sum: sum.load(Ordering::Relaxed) }
    }
}

fn saturating_micros(duration: Duration) -> u64 {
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

#[derive(Clone, Debug, PartialEq)]
pub struct HistogramSnapshot {
    layout: BucketLayout,
    /// Count per bucket, not cumulative.
    counts: Vec<u64>,
    sum: u64,
}

impl HistogramSnapshot {
    /// Returns the count per bucket, not cumulative.
    pub fn bucket_counts(&self) -> &[u64] {
        &self.counts
    }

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
        let buckets: Vec<(f64, u64)> =
            self.layout.exported_bounds().zip(self.counts.iter().copied()).collect();
        encoder.encode_histogram::<NoLabelSet>(
            self.layout.to_exported(self.sum),
            self.count(),
            &buckets,
            None,
        )
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn upper_bounds_are_inclusive() {
        let layout = BucketLayout::from_unitless_bounds(&[1, 10, 100]);
        let buckets = [0, 1, 2, 10, 11, 100, 101, u64::MAX].map(|value| layout.bucket_index(value));
        assert_eq!((buckets, layout.bucket_count()), ([0, 0, 1, 1, 2, 2, 3, 3], 4));
    }

    #[test]
    fn bounds_export_as_round_seconds() {
        let exported: Vec<String> =
            BucketLayout::LATENCY.exported_bounds().map(|bound| bound.to_string()).collect();
        assert_eq!(exported[..4], ["0.0001", "0.00025", "0.0005", "0.001"]);
        assert_eq!(exported[exported.len() - 2..], ["10", "inf"]);
    }

    #[test]
    fn repeated_values_count_individually() {
        let histogram = Histogram::new(BucketLayout::from_micros_bounds(&[5, 10, 1_000]));
        let handle = histogram.clone();
        histogram.record(5);
        histogram.record_many(6, 10);
        handle.record_duration(Duration::from_millis(1));
        handle.record_durations(Duration::from_secs(1), 2);
        let snapshot = histogram.snapshot();
        assert_eq!((snapshot.count(), snapshot.sum), (14, 2_001_065));
        assert_eq!(snapshot.counts, [1, 10, 1, 2]);
    }

    #[test]
    fn encodes_in_prometheus_format() {
        let histogram = Histogram::new(BucketLayout::from_micros_bounds(&[100, 1_000]));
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
            assert!(text.lines().any(|output_line| output_line == line), "{line}: {text}");
        }
    }
}
