//! The atomic histogram type.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::{MetricType, TypedMetric};

use crate::reading::Reading;
use crate::scale::Scale;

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
        let counts = (0..scale.buckets()).map(|_| AtomicU64::new(0)).collect();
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
        counts[scale.bucket(value)].fetch_add(times, Ordering::Relaxed);
        sum.fetch_add(value.saturating_mul(times), Ordering::Relaxed);
    }

    /// Records a duration in microseconds.
    pub fn record_time(&self, time: Duration) {
        self.record(micros(time));
    }

    /// Records `duration` `times` times.
    pub fn record_times(&self, time: Duration, times: usize) {
        self.record_many(micros(time), times);
    }

    /// Returns the number of recorded values.
    pub fn count(&self) -> u64 {
        self.read().count()
    }

    /// Returns the sum of all values, in microseconds for durations.
    pub fn sum(&self) -> u64 {
        self.0.sum.load(Ordering::Relaxed)
    }

    /// Returns the current counts. Under concurrent updates, the buckets and the sum may disagree.
    pub fn read(&self) -> Reading {
        let Inner { scale, counts, sum } = &*self.0;
        let counts = counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        Reading { scale: *scale, counts, sum: sum.load(Ordering::Relaxed) }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl fmt::Debug for Histogram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.read().fmt(f)
    }
}

impl EncodeMetric for Histogram {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.read().encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

impl TypedMetric for Histogram {
    const TYPE: MetricType = MetricType::Histogram;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_alike_count_as_so_many_at_once() {
        let histogram = Histogram::new(Scale::micros(&[5, 10, 1_000]));
        let handle = histogram.clone();
        histogram.record(5);
        histogram.record_many(6, 10);
        handle.record_time(Duration::from_millis(1));
        handle.record_times(Duration::from_secs(1), 2);
        let reading = histogram.read();
        assert_eq!((reading.count(), reading.sum), (14, 2_001_065));
        assert_eq!(reading.counts, [1, 10, 1, 2]);
    }
}
