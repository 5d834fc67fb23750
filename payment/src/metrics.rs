//! Metrics for calls to the payment provider.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use engine::types::text::AccountName;
use telemetry::metrics::{BucketLayout, Histogram, HistogramSnapshot};

use crate::client::{CallOutcome, Endpoint, IntentStatus, ProviderObject};

/// The buckets range from 10 ms to 80 s, which is the longest timeout of a call. A typical call takes a few
/// tenths of a second.
const LATENCY_BUCKETS: BucketLayout = BucketLayout::from_micros_bounds(&[
    10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000,
    30_000_000, 80_000_000,
]);

/// The most common values of the `result` label.
const RESULT_DONE: &str = "done";
const RESULT_DECLINED: &str = "declined";
const RESULT_REQUIRES_ACTION: &str = "requires_action";

/// Counters for this node's provider calls. A mutex is fast enough at a few hundred calls per second.
#[derive(Debug)]
pub(crate) struct CallMetrics {
    call_counts: Mutex<BTreeMap<(Endpoint, &'static str), u64>>,
    latencies: [Histogram; Endpoint::COUNT],
}

impl Default for CallMetrics {
    fn default() -> CallMetrics {
        // Create the common series with a value of zero, because Prometheus's `rate()` misses the first
        // increment of a series that did not exist before.
        let done_series = Endpoint::ALL.map(|endpoint| ((endpoint, RESULT_DONE), 0));
        let confirm_series =
            [RESULT_DECLINED, RESULT_REQUIRES_ACTION].map(|result| ((Endpoint::ConfirmIntent, result), 0));
        CallMetrics {
            call_counts: Mutex::new(done_series.into_iter().chain(confirm_series).collect()),
            latencies: std::array::from_fn(|_| Histogram::new(LATENCY_BUCKETS)),
        }
    }
}

#[derive(Clone, Debug)]
pub struct CallMetricsSnapshot {
    /// Call counts by endpoint and result. The result is `done`, `requires_action` (the buyer must act
    /// first), `declined`, `refused`, `spent` (the idempotency key is no longer usable), or the reason for a
    /// retry.
    pub call_counts: BTreeMap<(Endpoint, &'static str), u64>,
    /// Call latency by endpoint, excluding the wait for a rate limit permit.
    pub latencies: BTreeMap<Endpoint, HistogramSnapshot>,
    /// The number of calls that are waiting for a rate limit permit, by provider account.
    pub waiting_call_counts: BTreeMap<AccountName, usize>,
}

impl CallMetricsSnapshot {
    /// Returns the number of calls with the given `result`, summed over all endpoints.
    pub fn call_count_with_result(&self, result: &str) -> u64 {
        self.call_counts.iter().filter(|((_, label), _)| *label == result).map(|(_, count)| count).sum()
    }
}

impl CallMetrics {
    pub(crate) fn record_call(&self, endpoint: Endpoint, outcome: &CallOutcome, elapsed: Duration) {
        *lock(&self.call_counts).entry((endpoint, result_label(endpoint, outcome))).or_default() += 1;
        self.latencies[endpoint.index()].record_duration(elapsed);
    }

    /// Returns the current counters. The caller fills in `waiting_call_counts`.
    pub(crate) fn snapshot(&self) -> CallMetricsSnapshot {
        CallMetricsSnapshot {
            call_counts: lock(&self.call_counts).clone(),
            latencies: Endpoint::ALL
                .into_iter()
                .zip(self.latencies.iter().map(Histogram::snapshot))
                .collect(),
            waiting_call_counts: BTreeMap::new(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn result_label(endpoint: Endpoint, outcome: &CallOutcome) -> &'static str {
    match outcome {
        CallOutcome::Success(ProviderObject::Intent(intent))
            if endpoint == Endpoint::ConfirmIntent && intent.status == IntentStatus::RequiresAction =>
        {
            RESULT_REQUIRES_ACTION
        }
        CallOutcome::Success(_) => RESULT_DONE,
        CallOutcome::Declined(_) => RESULT_DECLINED,
        CallOutcome::Refused(_) => "refused",
        CallOutcome::IdempotencyKeyUnusable { .. } => "spent",
        CallOutcome::Retry(retry) => retry.reason.name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::RetryReason;

    #[test]
    fn calls_are_counted_by_endpoint_and_result() {
        let metrics = CallMetrics::default();
        let key_in_use = CallOutcome::retry(RetryReason::KeyInUse);
        metrics.record_call(Endpoint::ConfirmIntent, &key_in_use, Duration::from_millis(10));
        metrics.record_call(Endpoint::ConfirmIntent, &key_in_use, Duration::from_millis(11));
        metrics.record_call(
            Endpoint::CancelIntent,
            &CallOutcome::IdempotencyKeyUnusable { status: 500 },
            Duration::from_secs(81),
        );
        let snapshot = metrics.snapshot();
        assert_eq!(snapshot.call_counts[&(Endpoint::ConfirmIntent, "in_use")], 2);
        assert_eq!(
            (snapshot.call_count_with_result("in_use"), snapshot.call_count_with_result("spent")),
            (2, 1)
        );
        assert_eq!(
            snapshot.call_counts[&(Endpoint::ConfirmIntent, RESULT_DECLINED)],
            0,
            "the series exists before the first call"
        );
        let confirm_latency = &snapshot.latencies[&Endpoint::ConfirmIntent];
        assert_eq!((confirm_latency.count(), confirm_latency.sum()), (2, 21_000));
    }

    #[test]
    fn confirm_requiring_action_is_not_counted_as_done() {
        let body = r#"{"id": "pi_1", "status": "requires_action"}"#;
        let intent = || ProviderObject::Intent(serde_json::from_str(body).expect("an intent"));
        assert_eq!(
            result_label(Endpoint::ConfirmIntent, &CallOutcome::Success(intent())),
            RESULT_REQUIRES_ACTION
        );
        assert_eq!(
            result_label(Endpoint::GetIntent, &CallOutcome::Success(intent())),
            RESULT_DONE,
            "a successful read counts as done"
        );
    }
}
