//! A server under test and its measurements.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::cpu_time;
use super::load::HttpClients;
use super::measurement::{min_median_max, ratio};
use super::options::{AnalysisOptions, HttpOptions};
use super::profile::Profile;
use super::server::Server;

/// A server under test and its measurements.
pub struct BenchTarget {
    pub name: &'static str,
    pub server: Server,
    expected_status: u16,
    rounds: Vec<Round>,
    pub(crate) profile: Option<Profile>,
}

/// The results of one round. `rate` is in requests per second, latencies are in microseconds, and CPU times
/// are in microseconds per request.
pub struct Round {
    pub rate: f64,
    pub p50: f64,
    pub p99: f64,
    pub client_cpu: f64,
    pub process_cpu: Vec<f64>,
    pub thread_group_cpu: BTreeMap<&'static str, f64>,
}

impl Round {
    /// Returns the CPU time of all the server's processes.
    pub fn cpu(&self) -> f64 {
        self.process_cpu.iter().sum()
    }
}

impl BenchTarget {
    pub fn new(name: &'static str, server: Server, expected_status: u16) -> BenchTarget {
        BenchTarget { name, server, expected_status, rounds: Vec::new(), profile: None }
    }

    /// Starts a cluster of the `--against` build, if one was given.
    pub fn against(options: &AnalysisOptions, expected_status: u16) -> Option<BenchTarget> {
        Some(BenchTarget::new("against", Server::cluster(options.against.as_ref()?, &[]), expected_status))
    }

    /// Applies unmeasured load, ignoring response statuses, for long enough to sell out the sample product.
    pub fn warm_up(&self, options: &HttpOptions) {
        let duration = options.run.round_duration().max(Duration::from_secs(1));
        self.clients(options).run_closed_loop(duration, self.expected_status);
    }

    fn clients(&self, options: &HttpOptions) -> HttpClients {
        HttpClients::connect(&self.server.addresses, options.connections)
    }

    /// Runs and records one round.
    pub fn measure(&mut self, options: &HttpOptions) {
        let cpu_times =
            || self.server.pids.iter().map(|&pid| cpu_time::by_thread_group(pid)).collect::<Vec<_>>();
        let mut clients = self.clients(options);
        let before = cpu_times();
        let result = clients.run_closed_loop(options.run.round_duration(), self.expected_status);
        let after = cpu_times();
        let (name, status) = (self.name, self.expected_status);
        assert_eq!(result.unexpected, 0, "{name}: some responses had a status other than {status}");
        let requests = result.expected as f64;
        let (mut process_cpu, mut thread_group_cpu) = (Vec::new(), BTreeMap::new());
        for (before, after) in before.iter().zip(after) {
            let mut process_micros = 0.0;
            for (group, nanos) in after {
                // The CPU time of a thread that exits moves to the "rest" group, so a group's time can
                // decrease.
                let before = before.get(group).copied().unwrap_or(0);
                let micros = (nanos as f64 - before as f64) / 1e3 / requests;
                process_micros += micros;
                *thread_group_cpu.entry(group).or_insert(0.0) += micros;
            }
            process_cpu.push(process_micros);
        }
        let latency = |quantile| result.latency.value_at_quantile(quantile) as f64;
        self.rounds.push(Round {
            rate: result.rate(),
            p50: latency(0.5),
            p99: latency(0.99),
            client_cpu: result.micros_per_request(result.client_cpu),
            process_cpu,
            thread_group_cpu,
        });
    }

    /// Runs an extra round under `perf` to break down the measured CPU time.
    pub(crate) fn record_profile(&mut self, options: &HttpOptions, duration: Duration) {
        let mut clients = self.clients(options);
        let run_load = || drop(clients.run_closed_loop(duration, self.expected_status));
        self.profile = Some(Profile::record(&self.server.pids, self.median(Round::cpu), duration, run_load));
    }

    pub fn min_median_max(&self, metric: impl Fn(&Round) -> f64) -> [f64; 3] {
        min_median_max(&self.rounds, metric)
    }

    pub fn median(&self, metric: impl Fn(&Round) -> f64) -> f64 {
        self.min_median_max(metric)[1]
    }

    /// Returns the minimum, median and maximum of the per-round ratios of `metric` to that of `baseline`.
    pub fn ratio_to(&self, baseline: &BenchTarget, metric: impl Fn(&Round) -> f64) -> [f64; 3] {
        ratio(&self.rounds, &baseline.rounds, metric)
    }

    /// Returns the median CPU time of each process.
    pub fn cpu_by_process(&self) -> Vec<f64> {
        (0..self.server.pids.len()).map(|index| self.median(|round| round.process_cpu[index])).collect()
    }

    /// Returns the median CPU time of each thread group, summed over all processes.
    pub fn cpu_by_thread_group(&self) -> BTreeMap<&'static str, f64> {
        let groups = self.rounds[0].thread_group_cpu.keys();
        groups.map(|&group| (group, self.median(|round| round.thread_group_cpu[group]))).collect()
    }

    /// Returns all measurements as JSON, with ratios to each of `baselines`.
    pub fn to_json(&self, baselines: &[&BenchTarget]) -> Value {
        let ratios = baselines.iter().map(|baseline| {
            let ratio = |metric: fn(&Round) -> f64| self.ratio_to(baseline, metric);
            (baseline.name, json!({"attempts": ratio(|round| round.rate), "cpu": ratio(Round::cpu)}))
        });
        json!({
            "name": self.name,
            "beside": ratios.collect::<BTreeMap<_, _>>(),
            "attempts_per_second": self.min_median_max(|round| round.rate),
            "cpu_us": self.min_median_max(Round::cpu),
            "cpu_us_by_process": self.cpu_by_process(),
            "cpu_us_by_part": self.cpu_by_thread_group(),
            "profile": self.profile.as_ref().map(Profile::to_json),
            "client_cpu_us": self.median(|round| round.client_cpu),
            "p50_us": self.min_median_max(|round| round.p50),
            "p99_us": self.min_median_max(|round| round.p99),
        })
    }
}
