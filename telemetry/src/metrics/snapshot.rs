//! Point-in-time copy of a histogram.

use std::fmt;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

use crate::metrics::scale::Scale;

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
