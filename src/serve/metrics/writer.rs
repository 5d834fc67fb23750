//! Encodes metric families one at a time, each with all of its series.

use std::fmt;

use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeLabelSet, EncodeMetric, MetricEncoder,
    NoLabelSet,
};
use prometheus_client::metrics::MetricType;
use telemetry::metrics::HistogramSnapshot;

pub(super) type WriteResult = fmt::Result;

/// A writer of metric families.
///
/// As with `Registry::register`, names omit the type suffix (`_total` for counters) and help texts omit the
/// final period. Names must include the unit.
pub(super) struct MetricWriter<'s, 'e>(pub(super) &'s mut DescriptorEncoder<'e>);

impl MetricWriter<'_, '_> {
    /// Writes a gauge without labels.
    pub(super) fn write_gauge(
        &mut self,
        name: &str,
        help: &str,
        value: impl EncodeGaugeValue,
    ) -> WriteResult {
        self.write_descriptor(name, help, MetricType::Gauge)?.encode_gauge(&value)
    }

    /// Writes a gauge with one series per label set.
    pub(super) fn write_labeled_gauge<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (L, V)>,
    ) -> WriteResult {
        let mut metric = self.write_descriptor(name, help, MetricType::Gauge)?;
        series.into_iter().try_for_each(|(labels, value)| metric.encode_family(&labels)?.encode_gauge(&value))
    }

    /// Writes a counter without labels.
    pub(super) fn write_counter(
        &mut self,
        name: &str,
        help: &str,
        value: impl EncodeCounterValue,
    ) -> WriteResult {
        self.write_descriptor(name, help, MetricType::Counter)?
            .encode_counter::<NoLabelSet, _, u64>(&value, None)
    }

    /// Writes a counter with one series per label set.
    pub(super) fn write_labeled_counter<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (L, u64)>,
    ) -> WriteResult {
        let mut metric = self.write_descriptor(name, help, MetricType::Counter)?;
        series.into_iter().try_for_each(|(labels, value)| {
            metric.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&value, None)
        })
    }

    /// Writes a histogram without labels.
    pub(super) fn write_histogram(
        &mut self,
        name: &str,
        help: &str,
        snapshot: &HistogramSnapshot,
    ) -> WriteResult {
        snapshot.encode(self.write_descriptor(name, help, MetricType::Histogram)?)
    }

    /// Writes a histogram with one series per label set.
    pub(super) fn write_labeled_histogram<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (L, HistogramSnapshot)>,
    ) -> WriteResult {
        let mut metric = self.write_descriptor(name, help, MetricType::Histogram)?;
        series.into_iter().try_for_each(|(labels, snapshot)| snapshot.encode(metric.encode_family(&labels)?))
    }

    fn write_descriptor<'h>(
        &'h mut self,
        name: &'h str,
        help: &str,
        kind: MetricType,
    ) -> Result<MetricEncoder<'h>, fmt::Error> {
        self.0.encode_descriptor(name, &format!("{help}."), None, kind)
    }
}
