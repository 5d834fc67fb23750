//! Reads the metrics of reservation and purchase requests as plain numbers. It adds no work to a request.

use std::sync::LazyLock;

use prometheus_client::registry::Registry;
use telemetry::metrics::{Histogram, Scale};

use crate::metrics::Metrics;
use crate::port::AttemptCounts;
use crate::routes::ATTEMPT_PATHS;

/// A handle to a gateway's counters. It does not keep the backend alive.
#[derive(Clone, Debug)]
pub struct AttemptCounters(pub(crate) Metrics);

impl AttemptCounters {
    pub fn read(&self) -> AttemptCounts {
        let metrics = &self.0;
        // These are refused before their route is known. In a sale, most of them are attempts.
        let before_routing = [
            ("shed_before_routing", metrics.shed.get()),
            ("limited_before_routing", metrics.refusal_count("ip") + metrics.refusal_count("global")),
        ];
        let outcomes = metrics.attempt_outcomes().chain(before_routing).filter(|(_, count)| *count > 0);
        let outcomes = outcomes.map(|(outcome, count)| (outcome.to_owned(), count)).collect();
        let mut latency_buckets = vec![0; latency_bounds_ms().len() + 1];
        for histogram in ATTEMPT_PATHS.iter().flat_map(|path| metrics.latencies("POST", path)) {
            latency_buckets.iter_mut().zip(buckets(histogram)).for_each(|(sum, (_, count))| *sum += count);
        }
        AttemptCounts { started_at: metrics.started_at, outcomes, latency_buckets }
    }
}

/// Returns the upper bound of each latency bucket except the last, which has none.
pub(crate) fn latency_bounds_ms() -> &'static [f64] {
    static BOUNDS: LazyLock<Vec<f64>> = LazyLock::new(|| {
        let seconds = buckets(Histogram::new(Scale::LATENCY)).into_iter().map(|(bound, _)| bound);
        seconds.filter(|bound| bound.is_finite()).map(|bound| (bound * 1e6).round() / 1e3).collect()
    });
    &BOUNDS
}

/// Returns each bucket's upper bound in seconds and its own count. A histogram exposes them only in its
/// Prometheus encoding, where the counts are cumulative.
fn buckets(histogram: Histogram) -> Vec<(f64, u64)> {
    let (mut registry, mut text) = (Registry::default(), String::new());
    registry.register("latency", "", histogram);
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("writing to a string succeeds");
    let mut below = 0;
    let bucket = |line: &str| {
        let (bound, total) = line.strip_prefix("latency_bucket{le=\"")?.split_once("\"} ")?;
        let total: u64 = total.parse().ok()?;
        Some((bound.parse().ok()?, total - std::mem::replace(&mut below, total)))
    };
    text.lines().filter_map(bucket).collect()
}
