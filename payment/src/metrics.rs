//! Metrics for provider calls and saga reports.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use engine::vocabulary::text::AccountName;
use meters::{Histogram, Reading, Scale};

use crate::client::{Endpoint, IntentStatus, Object, Verdict};
use crate::saga::Leg;

/// Latency buckets. A remote provider responds in tenths of a second, and the longest timeout is 80 s.
const CALLS: Scale = Scale::micros(&[
    10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000,
    30_000_000, 80_000_000,
]);

/// The most common values of the `result` label.
const DONE: &str = "done";
const DECLINED: &str = "declined";
const ACTION: &str = "requires_action";

/// Counters for this node's provider calls. A mutex is fast enough at a few hundred calls per second.
#[derive(Debug)]
pub struct Metrics {
    calls: Mutex<BTreeMap<(Endpoint, &'static str), u64>>,
    latencies: [Histogram; Endpoint::COUNT],
    reports: AtomicU64,
    unrecorded: AtomicU64,
    alarms: AtomicU64,
}

impl Default for Metrics {
    fn default() -> Metrics {
        // Start the common series at zero, or a rate query would miss their first increment.
        let usual = Endpoint::ALL.map(|endpoint| ((endpoint, DONE), 0));
        let confirmed = [DECLINED, ACTION].map(|result| ((Endpoint::ConfirmIntent, result), 0));
        Metrics {
            calls: Mutex::new(usual.into_iter().chain(confirmed).collect()),
            latencies: std::array::from_fn(|_| Histogram::new(CALLS)),
            reports: AtomicU64::default(),
            unrecorded: AtomicU64::default(),
            alarms: AtomicU64::default(),
        }
    }
}

/// Point-in-time copy of the payment metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// Call counts by endpoint and result: `done`, `requires_action` (the buyer must act first), `declined`,
    /// `refused`, `spent` (idempotency key exhausted), or the name of a retry reason.
    pub calls: BTreeMap<(Endpoint, &'static str), u64>,
    /// Call latency by endpoint, excluding the wait for a rate limit permit.
    pub latencies: BTreeMap<Endpoint, Reading>,
    /// Number of reports recorded in the log.
    pub reports: u64,
    /// Number of failed attempts to record a report.
    pub unrecorded: u64,
    /// Number of alarms raised.
    pub alarms: u64,
    /// Number of calls waiting for a permit, by account.
    pub waiting: BTreeMap<AccountName, usize>,
    /// Number of tasks on this node when the saga actor last went idle.
    pub tasks: usize,
    /// Number of succeeded refunds that are being rechecked.
    pub rechecks: usize,
    /// Age of the oldest task in each phase. Phases without tasks are absent.
    pub ages: BTreeMap<Leg, Duration>,
}

impl Snapshot {
    /// Returns the number of calls with the given `result`, summed over all endpoints.
    pub fn results(&self, result: &str) -> u64 {
        self.calls.iter().filter(|((_, name), _)| *name == result).map(|(_, count)| count).sum()
    }
}

impl Metrics {
    pub(crate) fn called(&self, endpoint: Endpoint, verdict: &Verdict, took: Duration) {
        *locked(&self.calls).entry((endpoint, result(endpoint, verdict))).or_default() += 1;
        self.latencies[endpoint.index()].record_time(took);
    }

    pub(crate) fn recorded(&self, well: bool) {
        let counter = if well { &self.reports } else { &self.unrecorded };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn alarmed(&self) {
        self.alarms.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the current counters. The caller fills in the queue and task fields.
    pub(crate) fn snapshot(&self) -> Snapshot {
        Snapshot {
            calls: locked(&self.calls).clone(),
            latencies: Endpoint::ALL.into_iter().zip(self.latencies.iter().map(Histogram::read)).collect(),
            reports: self.reports.load(Ordering::Relaxed),
            unrecorded: self.unrecorded.load(Ordering::Relaxed),
            alarms: self.alarms.load(Ordering::Relaxed),
            ..Snapshot::default()
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn result(endpoint: Endpoint, verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Done(Object::Intent(intent))
            if endpoint == Endpoint::ConfirmIntent && intent.status == IntentStatus::RequiresAction =>
        {
            ACTION
        }
        Verdict::Done(_) => DONE,
        Verdict::Declined(_) => DECLINED,
        Verdict::Refused(_) => "refused",
        Verdict::Spent { .. } => "spent",
        Verdict::Retry(retry) => retry.reason.name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Reason;

    #[test]
    fn calls_are_counted_by_endpoint_and_result() {
        let metrics = Metrics::default();
        let busy = Verdict::retry(Reason::InUse);
        metrics.called(Endpoint::ConfirmIntent, &busy, Duration::from_millis(10));
        metrics.called(Endpoint::ConfirmIntent, &busy, Duration::from_millis(11));
        metrics.called(Endpoint::CancelIntent, &Verdict::Spent { status: 500 }, Duration::from_secs(81));
        let snapshot = metrics.snapshot();
        assert_eq!(snapshot.calls[&(Endpoint::ConfirmIntent, "in_use")], 2);
        assert_eq!((snapshot.results("in_use"), snapshot.results("spent")), (2, 1));
        assert_eq!(
            snapshot.calls[&(Endpoint::ConfirmIntent, DECLINED)],
            0,
            "the series exists before the first call"
        );
        let confirm = &snapshot.latencies[&Endpoint::ConfirmIntent];
        assert_eq!((confirm.count(), confirm.sum()), (2, 21_000));
    }

    #[test]
    fn a_card_that_waits_for_its_buyer_is_not_taken_yet() {
        let waits = r#"{"id": "pi_1", "status": "requires_action"}"#;
        let intent = || Object::Intent(serde_json::from_str(waits).expect("an intent"));
        assert_eq!(result(Endpoint::ConfirmIntent, &Verdict::Done(intent())), ACTION);
        assert_eq!(
            result(Endpoint::GetIntent, &Verdict::Done(intent())),
            DONE,
            "a successful read counts as done"
        );
    }
}
