//! Puts a server under a load of reservation requests, and measures its throughput, latency and CPU time.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use crate::load::{HttpClients, RESERVATION_GRANTED_STATUS, Workload, sample_response};
use crate::measure::cpu_profile::CpuProfile;
use crate::measure::{cpu_time, min_median_max, ratio_min_median_max};
use crate::nodes::POSTPONED_WORK_DELAY;
use crate::server::Server;

/// Maximum number of short runs at the end of the warm-up. They repeat until one gets no unexpected status.
const SETTLE_RUNS_MAX: usize = 20;
const SETTLE_RUN_DURATION: Duration = Duration::from_millis(100);

/// A closed-loop load: each connection sends its next request when the previous response arrives.
#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) workload: Workload,
    pub(crate) connection_count: usize,
    /// The node that gets all requests, if they are not spread.
    pub(crate) node: Option<usize>,
    /// The HTTP status that every reservation request must get.
    pub(crate) expected_status: u16,
    pub(crate) round_duration: Duration,
}

/// A server under one load, and its measurements.
pub(crate) struct ServerUnderTest {
    pub(crate) name: &'static str,
    pub(crate) server: Rc<Server>,
    pub(crate) load: Load,
    rounds: Vec<RoundResult>,
    pub(crate) profile: Option<CpuProfile>,
}

/// The results of one measurement round. An attempt is one reservation request. Latencies are per HTTP
/// request, and CPU times are per attempt.
pub(crate) struct RoundResult {
    pub(crate) attempts_per_second: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) client_cpu_us: f64,
    pub(crate) process_cpu_us: Vec<f64>,
    pub(crate) thread_group_cpu_us: BTreeMap<&'static str, f64>,
}

impl RoundResult {
    /// Returns the CPU time of all the server's processes.
    pub(crate) fn total_cpu_us(&self) -> f64 {
        self.process_cpu_us.iter().sum()
    }
}

impl ServerUnderTest {
    /// Applies unmeasured load for the length of a round, and then until every request gets the expected
    /// status. If the load expects refusals, this step sells out the product that the clients reserve.
    pub(crate) fn warm_up(name: &'static str, server: Rc<Server>, load: Load) -> ServerUnderTest {
        let target = ServerUnderTest { name, server, load, rounds: Vec::new(), profile: None };
        let Load { workload, expected_status, round_duration, .. } = &target.load;
        let mut clients = target.connect_clients();
        clients.run_closed_loop(*round_duration, *expected_status);
        if !(0..SETTLE_RUNS_MAX)
            .any(|_| clients.run_closed_loop(SETTLE_RUN_DURATION, *expected_status).unexpected_count == 0)
        {
            let response = sample_response(target.server.addresses[0], workload);
            panic!(
                "{name}: expected status {expected_status}, but got {:.1000}",
                String::from_utf8_lossy(&response)
            );
        }
        target.finish_background_work();
        target
    }

    fn finish_background_work(&self) {
        if self.load.expected_status == RESERVATION_GRANTED_STATUS {
            std::thread::sleep(POSTPONED_WORK_DELAY);
        }
        self.server.wait_until_idle();
    }

    fn connect_clients(&self) -> HttpClients {
        let addresses =
            self.load.node.map_or(&self.server.addresses[..], |node| &self.server.addresses[node..=node]);
        HttpClients::with_workload(addresses, self.load.connection_count, &self.load.workload)
    }

    /// Runs and records one round.
    pub(crate) fn measure_round(&mut self) {
        let cpu_times =
            || self.server.pids.iter().map(|&pid| cpu_time::nanos_by_thread_group(pid)).collect::<Vec<_>>();
        let (name, Load { expected_status, round_duration, .. }) = (self.name, &self.load);
        let mut clients = self.connect_clients();
        clients.presign_tokens(*round_duration);
        let cpu_times_before = cpu_times();
        let result = clients.run_closed_loop(*round_duration, *expected_status);
        assert_eq!(
            result.unexpected_count, 0,
            "{name}: some attempts had a status other than {expected_status}"
        );

        drop(clients);
        self.finish_background_work();
        let cpu_times_after = cpu_times();

        let attempt_count = result.expected_count as f64;
        let (mut process_cpu_us, mut thread_group_cpu_us) = (Vec::new(), BTreeMap::new());
        for (before, after) in cpu_times_before.iter().zip(cpu_times_after) {
            let mut process_micros = 0.0;
            for (group, nanos) in after {
                // Subtract as floats, because the difference can be negative. When a thread exits, its CPU
                // time moves from its own thread group to the catch-all group "rest".
                let nanos_before = before.get(group).copied().unwrap_or(0);
                let micros = (nanos as f64 - nanos_before as f64) / 1e3 / attempt_count;
                process_micros += micros;
                *thread_group_cpu_us.entry(group).or_insert(0.0) += micros;
            }
            process_cpu_us.push(process_micros);
        }
        let latency = |quantile| result.latency_us.value_at_quantile(quantile) as f64;
        self.rounds.push(RoundResult {
            attempts_per_second: result.expected_per_second(),
            p50_us: latency(0.5),
            p99_us: latency(0.99),
            client_cpu_us: result.micros_per_request(result.client_cpu_nanos),
            process_cpu_us,
            thread_group_cpu_us,
        });
    }

    /// Runs an extra round under `perf` to break down the measured CPU time.
    pub(crate) fn record_profile(&mut self, duration: Duration) {
        let mut clients = self.connect_clients();
        clients.presign_tokens(duration);
        let run_load = || drop(clients.run_closed_loop(duration, self.load.expected_status));
        self.profile = Some(CpuProfile::record(
            &self.server.pids,
            self.median(RoundResult::total_cpu_us),
            duration,
            run_load,
        ));
    }

    pub(crate) fn min_median_max(&self, metric: impl Fn(&RoundResult) -> f64) -> [f64; 3] {
        min_median_max(&self.rounds, metric)
    }

    pub(crate) fn median(&self, metric: impl Fn(&RoundResult) -> f64) -> f64 {
        self.min_median_max(metric)[1]
    }

    /// Returns the minimum, median and maximum of the per-round ratios of `metric` to that of `baseline`.
    pub(crate) fn ratio_to(
        &self,
        baseline: &ServerUnderTest,
        metric: impl Fn(&RoundResult) -> f64,
    ) -> [f64; 3] {
        ratio_min_median_max(&self.rounds, &baseline.rounds, metric)
    }

    /// Returns the median CPU time of each process.
    pub(crate) fn cpu_us_by_process(&self) -> Vec<f64> {
        (0..self.server.pids.len()).map(|index| self.median(|round| round.process_cpu_us[index])).collect()
    }

    /// Returns the median CPU time of each thread group, summed over all processes.
    pub(crate) fn cpu_us_by_thread_group(&self) -> BTreeMap<&'static str, f64> {
        let groups = self.rounds[0].thread_group_cpu_us.keys();
        groups.map(|&group| (group, self.median(|round| round.thread_group_cpu_us[group]))).collect()
    }

    /// Returns all measurements as JSON, with ratios to each of `baselines`.
    pub(crate) fn to_json(&self, baselines: &[&ServerUnderTest]) -> Value {
        let ratios = baselines.iter().map(|baseline| {
            let ratio = |metric: fn(&RoundResult) -> f64| self.ratio_to(baseline, metric);
            (baseline.name, json!({"attempts": ratio(|round| round.attempts_per_second), "cpu": ratio(RoundResult::total_cpu_us)}))
        });
        json!({
            "name": self.name,
            "beside": ratios.collect::<BTreeMap<_, _>>(),
            "attempts_per_second": self.min_median_max(|round| round.attempts_per_second),
            "cpu_us": self.min_median_max(RoundResult::total_cpu_us),
            "cpu_us_by_process": self.cpu_us_by_process(),
            "cpu_us_by_part": self.cpu_us_by_thread_group(),
            "profile": self.profile.as_ref().map(CpuProfile::to_json),
            "client_cpu_us": self.median(|round| round.client_cpu_us),
            "p50_us": self.min_median_max(|round| round.p50_us),
            "p99_us": self.min_median_max(|round| round.p99_us),
        })
    }
}
