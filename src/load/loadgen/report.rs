//! The final report of a load generator run. Its JSON field names are a stable interface.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::browser::BrowserReport;
use super::leader_outage::LeaderOutageTracker;
use super::progress::per_second;
use super::schedule::RateReport;
use super::stats::{ClientStats, NOT_SENT};
use super::verification::VerificationReport;
use super::workload::Workload;

#[derive(Debug, Serialize)]
pub(crate) struct LoadReport {
    /// Units available at the start.
    stock: u64,
    buyers: u64,
    seed: u64,
    /// The number of reservation requests. A request and its retries count as one attempt.
    attempts: u64,
    granted: u64,
    /// The number of refused attempts, by error code.
    refused: BTreeMap<String, u64>,
    /// The number of attempts whose outcome the client never learned.
    unknown: u64,
    #[serde(flatten)]
    totals: SalesTotals,
    /// The number of declined cards.
    declined: u64,
    provider_faults: Option<u64>,
    leader_kills: u64,
    /// The node that was killed and restarted.
    killed_node: Option<u64>,
    grants_before_kill: u64,
    grants_after_kill: u64,
    /// Time from killing the leader until the new leader first granted or refused a request.
    failover_ms: Option<u64>,
    seconds: f64,
    /// The part of `seconds` in which new buyers were arriving.
    #[serde(skip)]
    arrival_seconds: f64,
    /// Throughput while new buyers were arriving, including any leader outage.
    attempts_per_second: u64,
    attempts_in_best_second: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<RateReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    batch: Option<BatchReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    browsers: Option<BrowserReport>,
    latency_ms: LatencyPercentiles,
    /// Reservation requests included in the latencies.
    measured: u64,
    /// Reservation requests excluded from the latencies because they overlapped the outage. The outage is
    /// counted from the kill until one second after the new leader's first response.
    excluded: u64,
    /// The latencies of every attempt: `measured`, `excluded` and not sent.
    latency_all_ms: LatencyPercentiles,
    measured_all: u64,
    http2: bool,
    audit: VerificationReport,
}

#[derive(Debug, Serialize)]
struct BatchReport {
    /// Maximum number of attempts in a batch.
    size: usize,
    requests: u64,
}

/// Totals read from the cluster or the payment provider after a run.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct SalesTotals {
    /// Units sold.
    pub(crate) sold: u64,
    /// Units sold or held in excess of the stock.
    pub(crate) oversold: u64,
    /// Captured charges.
    pub(crate) captured: u64,
    /// Successful refunds.
    pub(crate) refunded: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunConditions {
    pub(crate) buyer_count: u64,
    /// The number of faults injected at the payment provider. It is known only for the built-in simulator.
    pub(crate) provider_fault_count: Option<u64>,
    pub(crate) leader_kill_count: u64,
    /// The node whose kill the outage tracker has followed.
    pub(crate) killed_node: Option<u64>,
}

/// Latencies of reservation requests in milliseconds. A latency starts at the request's scheduled time, or at
/// its first send if it has no schedule. It ends when the request is granted or refused.
#[derive(Debug, Serialize)]
struct LatencyPercentiles {
    p50: f64,
    p90: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl LatencyPercentiles {
    fn from_histogram(micros: &Histogram<u64>) -> LatencyPercentiles {
        let millis_at =
            |quantile| to_rounded_millis(Duration::from_micros(micros.value_at_quantile(quantile)));
        let max = to_rounded_millis(Duration::from_micros(micros.max()));
        LatencyPercentiles {
            p50: millis_at(0.5),
            p90: millis_at(0.9),
            p99: millis_at(0.99),
            p999: millis_at(0.999),
            max,
        }
    }
}

impl fmt::Display for LatencyPercentiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LatencyPercentiles { p50, p90, p99, p999, max } = self;
        write!(f, "p50 {p50} ms, p90 {p90} ms, p99 {p99} ms, p99.9 {p999} ms, max {max} ms")
    }
}

impl LoadReport {
    pub(crate) fn new(
        workload: &Workload,
        conditions: RunConditions,
        stats: &ClientStats,
        outage_tracker: &LeaderOutageTracker,
        totals: SalesTotals,
        verification: VerificationReport,
    ) -> LoadReport {
        let (arrival_attempts, arrival_time) = stats.arrival_phase_totals();
        let all_latencies = stats.all_latencies();
        let whole_millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        LoadReport {
            stock: workload.initial_stock,
            buyers: conditions.buyer_count,
            seed: workload.seed,
            attempts: stats.attempt_count,
            granted: stats.grants_before_leader_kill + stats.grants_after_leader_kill,
            refused: stats.refusals_by_code.clone(),
            unknown: stats.unknown_outcome_count,
            totals,
            declined: stats.declined_card_count,
            provider_faults: conditions.provider_fault_count,
            leader_kills: conditions.leader_kill_count,
            killed_node: conditions.killed_node,
            grants_before_kill: stats.grants_before_leader_kill,
            grants_after_kill: stats.grants_after_leader_kill,
            failover_ms: outage_tracker.duration().map(whole_millis),
            seconds: (to_rounded_millis(stats.finished_at - stats.started_at) / 10.0).round() / 100.0,
            arrival_seconds: arrival_time.as_secs_f64(),
            attempts_per_second: per_second(arrival_attempts, arrival_time),
            attempts_in_best_second: stats.peak_attempts_per_second(),
            rate: stats.rate_report,
            batch: workload.batch_size_max.map(|size| BatchReport { size, requests: stats.batch_count }),
            browsers: stats.browsers.clone(),
            latency_ms: LatencyPercentiles::from_histogram(&stats.latency_histogram),
            measured: stats.latency_histogram.len(),
            excluded: stats.outage_latency_histogram.len(),
            latency_all_ms: LatencyPercentiles::from_histogram(&all_latencies),
            measured_all: all_latencies.len(),
            http2: workload.uses_http2,
            audit: verification,
        }
    }

    fn write_outage(&self, f: &mut fmt::Formatter<'_>, node: u64) -> fmt::Result {
        let LoadReport { grants_before_kill: before, grants_after_kill: after, excluded, .. } = self;
        writeln!(f, "leader     node {node} was killed with SIGKILL and restarted")?;
        writeln!(f, "           {before} granted before the kill, {after} after")?;
        let failover = self.failover_ms.map_or("no new leader responded".to_owned(), |millis| {
            format!("{millis} ms from the kill to the new leader's first response")
        });
        writeln!(f, "failover   {failover}; {excluded} overlapping attempts are excluded from the latencies")
    }
}

impl fmt::Display for LoadReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SalesTotals { sold, oversold, captured, refunded } = self.totals;
        self.browsers.iter().try_for_each(|browsers| write!(f, "{browsers}"))?;
        writeln!(f, "attempts   {} by {} buyers in {:.1} s", self.attempts, self.buyers, self.seconds)?;
        let mean = self.attempts_per_second;
        let peak = self.attempts_in_best_second;
        // Browsers mostly wait, so their mean says nothing.
        if self.browsers.is_none() {
            write!(f, "           {mean} per second in the {:.2} s of arrivals", self.arrival_seconds)?;
            // Omit the peak if it is unreliable. It is counted per whole second, so it is too low if buyers
            // arrive for only a short time.
            if self.arrival_seconds >= 1.0 && peak >= mean {
                write!(f, " (peak {peak})")?;
            }
            writeln!(f)?;
        }
        if let Some(RateReport { offered, achieved, .. }) = self.rate {
            writeln!(f, "rate       {offered} per second offered, {achieved} achieved")?;
        }
        if let Some(BatchReport { size, requests }) = self.batch {
            writeln!(f, "batches    {requests} of up to {size} attempts")?;
        }

        write!(f, "granted    {}", self.granted)?;
        match self.granted.saturating_sub(sold) {
            // If nothing was sold, every reservation is unpaid, so the unpaid count is omitted.
            unpaid @ 1.. if sold > 0 => writeln!(f, ", {unpaid} of which were not paid")?,
            _ => writeln!(f)?,
        }
        for (code, count) in &self.refused {
            writeln!(f, "refused    {count} {code}")?;
        }
        writeln!(f, "unknown    {}", self.unknown)?;
        write!(f, "sold       {sold} of {}, {oversold} oversold, {captured} captured, ", self.stock)?;
        writeln!(f, "{refunded} refunded, {} cards declined", self.declined)?;

        if let Some(faults) = self.provider_faults {
            writeln!(f, "provider   {faults} faults injected")?;
        }
        if let Some(node) = self.killed_node {
            self.write_outage(f, node)?;
        }

        match self.measured {
            0 => writeln!(f, "latency    not measured")?,
            measured => writeln!(f, "latency    {}, of {measured} attempts", self.latency_ms)?,
        }
        if self.measured_all > self.measured {
            writeln!(f, "overall    {}, of all {} attempts", self.latency_all_ms, self.measured_all)?;
        }
        if self.refused.contains_key(NOT_SENT) {
            writeln!(f, "           an attempt that was not sent counts as a minute")?;
        }

        let VerificationReport { nodes, holds, orders, .. } = &self.audit;
        let result = if self.audit.ok { "passed" } else { "FAILED" };
        let plural = if *nodes == 1 { "" } else { "s" };
        write!(f, "audit      {result}: {nodes} node{plural}, {holds} acknowledged holds, {orders} orders")
    }
}

/// Converts to milliseconds, rounded to two decimals.
fn to_rounded_millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 100_000.0).round() / 100.0
}
