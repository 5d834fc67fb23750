//! Runs closed-loop reservation load on a cluster, and measures throughput, latency and each node's CPU time.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::LoadOptions;
use super::fixture::ClusterFixture;
use crate::load::{HttpClients, RESERVATION_GRANTED_STATUS, Workload};
use crate::measure::{cpu_time, min_median_max, ratio_min_median_max};
use crate::report::{RatioRow, ScenarioReport, format_thousands};

/// The endpoint to call. An HTTP request carries either one reservation attempt or a batch of them.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ReserveEndpoint {
    Single,
    Batch,
}

impl ReserveEndpoint {
    pub(super) fn name(self) -> &'static str {
        match self {
            ReserveEndpoint::Single => "single",
            ReserveEndpoint::Batch => "batched",
        }
    }
}

pub(super) struct ReservationLoad {
    pub(super) products: Vec<String>,
    /// The HTTP status that every reservation attempt should get.
    pub(super) expected_status: u16,
    pub(super) endpoint: ReserveEndpoint,
    /// The nodes that the clients are spread over.
    pub(super) nodes: Vec<u16>,
}

/// The results of one round of load. `attempts` counts the reservation attempts that got the expected status,
/// and `failed` counts the rest. CPU times are listed by node, in microseconds per successful attempt.
#[derive(Clone, Serialize)]
pub(super) struct RoundResult {
    pub(super) attempts: u64,
    pub(super) failed: u64,
    pub(super) seconds: f64,
    p50_ms: f64,
    p99_ms: f64,
    cpu_us: Vec<f64>,
    main_thread_us: Vec<f64>,
}

impl RoundResult {
    pub(super) fn attempts_per_second(&self) -> f64 {
        self.attempts as f64 / self.seconds
    }

    pub(super) fn total_cpu_us(&self) -> f64 {
        self.cpu_us.iter().sum()
    }

    pub(super) fn busiest_node_cpu_us(&self) -> f64 {
        self.cpu_us.iter().copied().fold(0.0, f64::max)
    }

    pub(super) fn node_cpu_us(&self, node: u16) -> f64 {
        self.cpu_us[usize::from(node)]
    }
}

impl ReservationLoad {
    /// Returns a load that reserves `products` in batches, through all of the cluster's initial nodes.
    pub(super) fn batched_reservations(fixture: &ClusterFixture, products: Vec<String>) -> ReservationLoad {
        ReservationLoad {
            products,
            expected_status: RESERVATION_GRANTED_STATUS,
            endpoint: ReserveEndpoint::Batch,
            nodes: fixture.cluster.topology.initial_nodes().collect(),
        }
    }

    /// Connects the clients. Returns a function that runs one round of the given length.
    pub(super) fn connect(
        &self,
        fixture: &ClusterFixture,
        options: &LoadOptions,
    ) -> impl FnMut(Duration) -> RoundResult {
        let (batch_size, connections) = match self.endpoint {
            ReserveEndpoint::Single => (None, options.connections),
            ReserveEndpoint::Batch => (Some(options.batch_size.into()), options.batch_connections),
        };
        let workload = Workload { products: self.products.clone(), batch_size, ..Workload::default() };
        let addresses = Vec::from_iter(self.nodes.iter().map(|&node| fixture.cluster.http_address(node)));
        let mut clients = HttpClients::with_workload(&addresses, connections.into(), &workload);
        let (status, pids) = (self.expected_status, fixture.cluster.pids());
        let record_holds = move |(expected, failed)| {
            if status == RESERVATION_GRANTED_STATUS {
                fixture.record_holds(expected, failed);
            }
        };
        record_holds(clients.count_last_responses(status));
        move |duration| {
            let cpu_times = || {
                [cpu_time::total_nanos, cpu_time::main_thread_nanos]
                    .map(|read| Vec::from_iter(pids.iter().copied().map(read)))
            };
            let (before, result, after) =
                (cpu_times(), clients.run_closed_loop(duration, status), cpu_times());
            record_holds((result.expected_count, result.unexpected_count));
            let [cpu_us, main_thread_us] = [0, 1].map(|kind| {
                let nanos = after[kind]
                    .iter()
                    .zip(&before[kind])
                    .map(|(after, &before)| after.saturating_sub(before));
                nanos.map(|nanos| result.micros_per_request(nanos)).collect()
            });
            RoundResult {
                attempts: result.expected_count,
                failed: result.unexpected_count,
                seconds: result.elapsed.as_secs_f64(),
                p50_ms: result.latency_ms(0.5),
                p99_ms: result.latency_ms(0.99),
                cpu_us,
                main_thread_us,
            }
        }
    }
}

/// The results of all rounds of one load on one cluster.
pub(super) struct LoadCase {
    pub(super) name: String,
    pub(super) rounds: Vec<RoundResult>,
}

/// Warms up each named load, and then measures them in alternating rounds. Panics if over 1% of a load's
/// attempts fail, because their cost would distort the figures.
pub(super) fn measure_in_alternating_rounds(
    loads: &[(String, &ClusterFixture, ReservationLoad)],
    options: &LoadOptions,
) -> Vec<LoadCase> {
    let mut cases =
        Vec::from_iter(loads.iter().map(|(name, ..)| LoadCase { name: name.clone(), rounds: Vec::new() }));
    let mut load_order = Vec::from_iter(0..loads.len());
    for round in 0..=options.run.round_count() {
        for &index in &load_order {
            let (_, fixture, load) = &loads[index];
            let result = load.connect(fixture, options)(options.run.round_duration());
            cases[index].rounds.extend((round > 0).then_some(result));
            // `--quick` skips this wait, because it may be used with an unoptimized server that never becomes
            // idle.
            if !options.run.quick {
                fixture.wait_until_idle();
            }
        }
        // Alternate the order, so that a drift in the machine's speed favors no load.
        load_order.reverse();
    }
    for case in &cases {
        let attempts: u64 = case.rounds.iter().map(|round| round.attempts).sum();
        let is_valid = attempts > 0 && case.failed_attempts() <= attempts / 100;
        assert!(
            is_valid,
            "{}: too many attempts failed; use fewer connections\n{}",
            case.name,
            medians_report(&cases).text
        );
    }
    cases
}

impl LoadCase {
    fn median(&self, metric: impl Fn(&RoundResult) -> f64) -> f64 {
        min_median_max(&self.rounds, metric)[1]
    }

    fn failed_attempts(&self) -> u64 {
        self.rounds.iter().map(|round| round.failed).sum()
    }

    fn median_by_node(&self, times: fn(&RoundResult) -> &[f64]) -> Vec<f64> {
        (0..times(&self.rounds[0]).len()).map(|node| self.median(|round| times(round)[node])).collect()
    }

    /// Returns a report row that divides this case's CPU time by that of `baseline`. `cpu` selects the time.
    pub(super) fn cpu_ratio_row(
        &self,
        baseline: &LoadCase,
        label: &str,
        cpu: impl Fn(&RoundResult) -> f64,
    ) -> RatioRow {
        RatioRow {
            measurement: format!("{label}: {} ÷ {}", self.name, baseline.name),
            figures: format!("{:.2} µs ÷ {:.2} µs", self.median(&cpu), baseline.median(&cpu)),
            ratio: ratio_min_median_max(&self.rounds, &baseline.rounds, cpu),
        }
    }

    /// Returns a report row that divides this case's throughput by that of `baseline`.
    pub(super) fn throughput_ratio_row(&self, baseline: &LoadCase) -> RatioRow {
        RatioRow {
            measurement: format!("Throughput: {} ÷ {}", self.name, baseline.name),
            figures: [self, baseline]
                .map(|case| format!("{}/s", format_thousands(case.median(RoundResult::attempts_per_second))))
                .join(" ÷ "),
            ratio: ratio_min_median_max(&self.rounds, &baseline.rounds, RoundResult::attempts_per_second),
        }
    }
}

/// Reports the medians of each case as a Markdown table. The JSON also has every round.
pub(super) fn medians_report(cases: &[LoadCase]) -> ScenarioReport {
    let mut text = "| Load | Attempts/s | Failed | p50 ms | p99 ms | CPU µs per attempt | By node | Main thread by node |\n\
                    |---|---|---|---|---|---|---|---|"
        .to_owned();
    let mut results: Vec<Value> = Vec::new();
    for case @ LoadCase { name, rounds } in cases {
        let (rate, failed, cpu) = (
            case.median(RoundResult::attempts_per_second),
            case.failed_attempts(),
            case.median(RoundResult::total_cpu_us),
        );
        let (p50, p99) = (case.median(|round| round.p50_ms), case.median(|round| round.p99_ms));
        let by_node = case.median_by_node(|round| &round.cpu_us);
        let main_threads = case.median_by_node(|round| &round.main_thread_us);
        text += &format!(
            "\n| {name} | {} | {failed} | {p50:.1} | {p99:.1} | {cpu:.2} | {by_node:.2?} | {main_threads:.2?} |",
            format_thousands(rate)
        );
        results.push(json!({
            "name": name, "attempts_per_second": rate, "failed": failed, "p50_ms": p50, "p99_ms": p99,
            "cpu_us": cpu, "cpu_us_by_node": by_node, "main_thread_us_by_node": main_threads, "rounds": rounds,
        }));
    }
    ScenarioReport { text, json: json!({ "loads": results }), ratio_rows: Vec::new() }
}

/// Audits each cluster in `fixtures`, and returns one report with `cases`, `ratio_rows` and the audit
/// results.
pub(super) fn audit_and_report(
    fixtures: &mut [ClusterFixture],
    cases: &[LoadCase],
    ratio_rows: Vec<RatioRow>,
) -> ScenarioReport {
    let loads = ScenarioReport { ratio_rows, ..medians_report(cases) };
    ScenarioReport::join([loads].into_iter().chain(fixtures.iter_mut().map(ClusterFixture::audit_and_report)))
}
