//! Throughput and latency statistics of a load phase.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

/// The responses that buyers received over a period.
#[derive(Default)]
pub(crate) struct LoadStats {
    pub(crate) elapsed: Duration,
    /// Number of requests refused as `overloaded`.
    pub(crate) shed_count: u64,
    /// The count of each remaining outcome: connection errors, and responses that are neither a successful
    /// reservation nor `overloaded`.
    pub(crate) other_outcome_counts: BTreeMap<String, u64>,
    /// The latency of each granted (successful) reservation request.
    grant_latencies: Vec<Duration>,
}

impl LoadStats {
    pub(crate) fn record_grant(&mut self, latency: Duration) {
        self.grant_latencies.push(latency);
    }

    pub(crate) fn grant_count(&self) -> u64 {
        self.grant_latencies.len() as u64
    }

    /// Returns the number of granted reservations per second.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
    pub(crate) fn goodput(&self) -> f64 {
        self.grant_count() as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns a latency percentile of the granted requests. `tail_permille` is the share of requests that
    /// are slower, in thousandths: 10 gives p99.
    pub(crate) fn tail_latency(&self, tail_permille: usize) -> Duration {
        let mut latencies = self.grant_latencies.clone();
        latencies.sort_unstable();
        let rank = latencies.len() - latencies.len() * tail_permille / 1_000;
        latencies.get(rank.saturating_sub(1)).copied().unwrap_or_default()
    }
}

impl AddAssign for LoadStats {
    fn add_assign(
        &mut self,
        LoadStats { elapsed, shed_count, other_outcome_counts, grant_latencies }: LoadStats,
    ) {
        self.elapsed += elapsed;
        self.shed_count += shed_count;
        self.grant_latencies.extend(grant_latencies);
        for (outcome, count) in other_outcome_counts {
            *self.other_outcome_counts.entry(outcome).or_default() += count;
        }
    }
}

impl fmt::Display for LoadStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (median, p99) = (self.tail_latency(500), self.tail_latency(10));
        write!(f, "{:.0} granted per second, median {median:.0?}, p99 {p99:.0?}; ", self.goodput())?;
        write!(
            f,
            "{} granted, {} shed, {:?} other",
            self.grant_count(),
            self.shed_count,
            self.other_outcome_counts
        )
    }
}
