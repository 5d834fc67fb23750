//! Reads the counts and latencies of attempts as plain numbers. The numbers come from the gateway's
//! Prometheus metrics, so this module adds no work to a request.

use std::sync::LazyLock;

use telemetry::metrics::BucketLayout;

use super::steps::RESERVE_AND_PURCHASE_PATHS;
use crate::backend_api::AttemptCounts;
use crate::http::metrics::Metrics;

/// A handle to a gateway's counters. It holds only the metrics, so it does not keep the rest of the server
/// alive.
#[derive(Clone, Debug)]
pub struct ReservationAttemptCounters(pub(crate) Metrics);

impl ReservationAttemptCounters {
    pub fn read(&self) -> AttemptCounts {
        let metrics = &self.0;
        // These requests were refused before their route was known. Count them as attempts, because most
        // requests during a sale are reservations or purchases.
        let refusals_before_routing = [
            ("shed_before_routing", metrics.requests_shed.get()),
            ("limited_before_routing", metrics.refusal_count("ip") + metrics.refusal_count("global")),
        ];
        let outcomes = metrics
            .reservation_outcome_counts()
            .chain(refusals_before_routing)
            .filter(|(_, count)| *count > 0);
        let outcomes = outcomes.map(|(outcome, count)| (outcome.to_owned(), count)).collect();
        let mut latency_buckets = vec![0; latency_bounds_ms().len() + 1];
        for histogram in
            RESERVE_AND_PURCHASE_PATHS.iter().flat_map(|path| metrics.latency_histograms("POST", path))
        {
            let snapshot = histogram.snapshot();
            for (sum, count) in latency_buckets.iter_mut().zip(snapshot.bucket_counts()) {
                *sum += count;
            }
        }
        AttemptCounts { started_at: metrics.started_at, outcomes, latency_buckets }
    }
}

/// Returns the upper bound of each latency bucket except the last, which has none.
pub(crate) fn latency_bounds_ms() -> &'static [f64] {
    static BOUNDS: LazyLock<Vec<f64>> =
        LazyLock::new(|| BucketLayout::LATENCY.recorded_bounds().iter().map(|&us| us as f64 / 1e3).collect());
    &BOUNDS
}
