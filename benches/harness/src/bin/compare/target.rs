//! A server under test and its measurements.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use harness::{HttpClients, Profile, Server, Workload, cpu_time, min_median_max, ratio, sample_response};
use serde_json::{Value, json};

/// After its warm-up, a server must return only the expected status in one of at most this many short runs.
const SETTLE_RUNS: usize = 20;
const SETTLE_RUN_DURATION: Duration = Duration::from_millis(100);

/// A closed-loop load.
#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) workload: Workload,
    pub(crate) connections: usize,
    /// The status that every attempt must have.
    pub(crate) status: u16,
    pub(crate) round_duration: Duration,
}

/// A server under one load, and its measurements.
pub(crate) struct Target {
    pub(crate) name: &'static str,
    pub(crate) server: Rc<Server>,
    pub(crate) load: Load,
    rounds: Vec<Round>,
    pub(crate) profile: Option<Profile>,
}

/// The results of one round. `rate` is in attempts per second, latencies are in microseconds per request, and
/// CPU times are in microseconds per attempt.
pub(crate) struct Round {
    pub(crate) rate: f64,
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    pub(crate) client_cpu: f64,
    pub(crate) process_cpu: Vec<f64>,
    pub(crate) thread_group_cpu: BTreeMap<&'static str, f64>,
}

impl Round {
    /// Returns the CPU time of all the server's processes.
    pub(crate) fn cpu(&self) -> f64 {
        self.process_cpu.iter().sum()
    }
}

impl Target {
    /// Applies unmeasured load for the length of a round, and until every attempt has the expected status.
    /// This sells out the sample product unless stock was added.
    pub(crate) fn warm_up(name: &'static str, server: Rc<Server>, load: Load) -> Target {
        let target = Target { name, server, load, rounds: Vec::new(), profile: None };
        let Load { workload, status, round_duration, .. } = &target.load;
        let mut clients = target.clients();
        clients.run_closed_loop(*round_duration, *status);
        if !(0..SETTLE_RUNS).any(|_| clients.run_closed_loop(SETTLE_RUN_DURATION, *status).unexpected == 0) {
            let response = sample_response(target.server.addresses[0], workload);
            panic!("{name}: expected status {status}, but got {:.1000}", String::from_utf8_lossy(&response));
        }
        target.server.wait_until_idle();
        target
    }

    fn clients(&self) -> HttpClients {
        HttpClients::with_workload(&self.server.addresses, self.load.connections, &self.load.workload)
    }

    /// Runs and records one round.
    pub(crate) fn measure(&mut self) {
        let cpu_times =
            || self.server.pids.iter().map(|&pid| cpu_time::by_thread_group(pid)).collect::<Vec<_>>();
        let (name, Load { status, round_duration, .. }) = (self.name, &self.load);
        let mut clients = self.clients();
        clients.presign(*round_duration);
        let before = cpu_times();
        let result = clients.run_closed_loop(*round_duration, *status);
        let after = cpu_times();
        assert_eq!(result.unexpected, 0, "{name}: some attempts had a status other than {status}");
        drop(clients);
        self.server.wait_until_idle();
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
    pub(crate) fn record_profile(&mut self, duration: Duration) {
        let mut clients = self.clients();
        clients.presign(duration);
        let run_load = || drop(clients.run_closed_loop(duration, self.load.status));
        self.profile = Some(Profile::record(&self.server.pids, self.median(Round::cpu), duration, run_load));
    }

    pub(crate) fn min_median_max(&self, metric: impl Fn(&Round) -> f64) -> [f64; 3] {
        min_median_max(&self.rounds, metric)
    }

    pub(crate) fn median(&self, metric: impl Fn(&Round) -> f64) -> f64 {
        self.min_median_max(metric)[1]
    }

    /// Returns the minimum, median and maximum of the per-round ratios of `metric` to that of `baseline`.
    pub(crate) fn ratio_to(&self, baseline: &Target, metric: impl Fn(&Round) -> f64) -> [f64; 3] {
        ratio(&self.rounds, &baseline.rounds, metric)
    }

    /// Returns the median CPU time of each process.
    pub(crate) fn cpu_by_process(&self) -> Vec<f64> {
        (0..self.server.pids.len()).map(|index| self.median(|round| round.process_cpu[index])).collect()
    }

    /// Returns the median CPU time of each thread group, summed over all processes.
    pub(crate) fn cpu_by_thread_group(&self) -> BTreeMap<&'static str, f64> {
        let groups = self.rounds[0].thread_group_cpu.keys();
        groups.map(|&group| (group, self.median(|round| round.thread_group_cpu[group]))).collect()
    }

    /// Returns all measurements as JSON, with ratios to each of `baselines`.
    pub(crate) fn to_json(&self, baselines: &[&Target]) -> Value {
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
