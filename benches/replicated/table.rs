//! Prints the results of the replicated-reservations benchmark as a table or as JSON.

use harness::CpuProfile;
use serde_json::{Value, json};

/// The measurements for one combination of concurrent callers and chunk size.
pub(crate) struct CaseResults {
    pub(crate) caller_count: usize,
    /// The number of holds that one call requests.
    pub(crate) holds_per_call: usize,
    pub(crate) rounds: Vec<RoundResult>,
    /// Rounds of the comparison binary that `--against` names, run in alternation with `rounds`. Empty
    /// without that option.
    pub(crate) baseline_rounds: Vec<RoundResult>,
    pub(crate) cpu_profile: Option<CpuProfile>,
}

/// The results of one timed round. Latencies are per call.
pub(crate) struct RoundResult {
    pub(crate) holds_per_second: f64,
    pub(crate) rejected_fraction: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// The CPU time per hold, for the nodes and the client together.
    pub(crate) cpu_us_per_hold: f64,
    /// The client's share of `cpu_us_per_hold`.
    pub(crate) client_cpu_us_per_hold: f64,
    /// The bytes that all nodes together write to their Raft logs, per hold.
    pub(crate) log_bytes_per_hold: f64,
    pub(crate) log_entries_per_second: f64,
    pub(crate) disk_syncs_per_second: f64,
}

impl CaseResults {
    pub(crate) fn new(caller_count: usize, holds_per_call: usize) -> CaseResults {
        CaseResults {
            caller_count,
            holds_per_call,
            rounds: Vec::new(),
            baseline_rounds: Vec::new(),
            cpu_profile: None,
        }
    }

    fn min_median_max(&self, metric: impl Fn(&RoundResult) -> f64) -> [f64; 3] {
        harness::min_median_max(&self.rounds, metric)
    }

    pub(crate) fn median(&self, metric: impl Fn(&RoundResult) -> f64) -> f64 {
        self.min_median_max(metric)[1]
    }

    /// Returns the median ratios of throughput, CPU time and p99 latency to those of the `--against` build.
    fn baseline_ratios(&self) -> Option<[f64; 3]> {
        let metrics: [fn(&RoundResult) -> f64; 3] =
            [|round| round.holds_per_second, |round| round.cpu_us_per_hold, |round| round.p99_ms];
        (!self.baseline_rounds.is_empty()).then(|| {
            metrics
                .map(|metric| harness::ratio_min_median_max(&self.rounds, &self.baseline_rounds, metric)[1])
        })
    }

    fn print_details(&self) {
        let CaseResults { caller_count, holds_per_call, .. } = self;
        println!(
            "{caller_count} × {holds_per_call}: client {:.2} µs",
            self.median(|round| round.client_cpu_us_per_hold)
        );
        if let Some([holds, cpu, p99]) = self.baseline_ratios() {
            println!(
                "{caller_count} × {holds_per_call}: ÷ against: holds/s {holds:.2}, CPU {cpu:.2}, p99 {p99:.2}"
            );
        }
        self.cpu_profile
            .iter()
            .for_each(|profile| println!("{caller_count} × {holds_per_call}: nodes {profile}"));
    }

    fn to_json(&self) -> Value {
        json!({
            "callers": self.caller_count,
            "chunk": self.holds_per_call,
            "holds_per_second": self.min_median_max(|round| round.holds_per_second),
            "turned_away": self.median(|round| round.rejected_fraction),
            "p50_ms": self.min_median_max(|round| round.p50_ms),
            "p99_ms": self.min_median_max(|round| round.p99_ms),
            "cpu_us": self.min_median_max(|round| round.cpu_us_per_hold),
            "client_cpu_us": self.median(|round| round.client_cpu_us_per_hold),
            "against": self.baseline_ratios().map(|[holds, cpu, p99]| json!({"holds": holds, "cpu": cpu, "p99": p99})),
            "profile": self.cpu_profile.as_ref().map(CpuProfile::to_json),
            "bytes": self.median(|round| round.log_bytes_per_hold),
            "entries_per_second": self.median(|round| round.log_entries_per_second),
            "syncs_per_second": self.median(|round| round.disk_syncs_per_second),
        })
    }
}

pub(crate) fn print_results(rows: &[CaseResults], fdatasync_us: f64, as_json: bool) {
    if as_json {
        let rows: Vec<Value> = rows.iter().map(CaseResults::to_json).collect();
        return println!("{}", json!({ "replicated": rows, "fdatasync_us": fdatasync_us }));
    }
    println!(
        "{:>7} {:>6} {:>10} {:>20} {:>8} {:>8} {:>7} {:>15} {:>7} {:>9} {:>8} {:>8}",
        "callers",
        "chunk",
        "holds/s",
        "(min to max)",
        "p50 ms",
        "p99 ms",
        "CPU µs",
        "(min to max)",
        "bytes",
        "entries/s",
        "syncs/s",
        "rejected"
    );
    for row in rows {
        let ([min, rate, max], cpu) = (
            row.min_median_max(|round| round.holds_per_second),
            row.min_median_max(|round| round.cpu_us_per_hold),
        );
        println!(
            "{:>7} {:>6} {rate:>10.0} {:>20} {:>8.2} {:>8.2} {:>7.2} {:>15} {:>7.0} {:>9.0} {:>8.0} {:>7.1}%",
            row.caller_count,
            row.holds_per_call,
            format!("{min:.0} to {max:.0}"),
            row.median(|round| round.p50_ms),
            row.median(|round| round.p99_ms),
            cpu[1],
            format!("{:.2} to {:.2}", cpu[0], cpu[2]),
            row.median(|round| round.log_bytes_per_hold),
            row.median(|round| round.log_entries_per_second),
            row.median(|round| round.disk_syncs_per_second),
            row.median(|round| round.rejected_fraction) * 100.0,
        );
    }
    rows.iter().for_each(CaseResults::print_details);
    println!("fdatasync of 4 KiB: {fdatasync_us:.0} µs");
}
