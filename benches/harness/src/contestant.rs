//! A server under test and its measurements.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::load::Clients;
use super::options::Options;
use super::profile::Profile;
use super::server::Server;
use super::spent;

/// A server under test and its measurements.
pub struct Contestant {
    pub name: &'static str,
    pub server: Server,
    answers: u16,
    rounds: Vec<Round>,
    pub(crate) profile: Option<Profile>,
}

/// The results of one round. `rate` is in attempts per second, latencies are in microseconds, and CPU times
/// are in microseconds per attempt.
pub struct Round {
    pub rate: f64,
    pub p50: f64,
    pub p99: f64,
    pub client: f64,
    pub processes: Vec<f64>,
    pub parts: BTreeMap<&'static str, f64>,
}

impl Round {
    /// Returns the CPU time of all the server's processes.
    pub fn cpu(&self) -> f64 {
        self.processes.iter().sum()
    }
}

impl Contestant {
    pub fn new(name: &'static str, server: Server, answers: u16) -> Contestant {
        Contestant { name, server, answers, rounds: Vec::new(), profile: None }
    }

    /// Applies unmeasured load, ignoring response statuses, for long enough to sell out the sample product.
    pub fn warm_up(&self, options: &Options) {
        let time = options.pace.round().max(Duration::from_secs(1));
        self.clients(options).press(time, self.answers);
    }

    fn clients(&self, options: &Options) -> Clients {
        Clients::connect(&self.server.doors, options.connections)
    }

    /// Runs and records one round.
    pub fn measure(&mut self, options: &Options) {
        let spent = || self.server.processes.iter().map(|&process| spent::by(process)).collect::<Vec<_>>();
        let mut clients = self.clients(options);
        let before = spent();
        let load = clients.press(options.pace.round(), self.answers);
        let after = spent();
        assert_eq!(load.others, 0, "{}: some responses had a status other than {}", self.name, self.answers);
        let attempts = load.answered as f64;
        let (mut processes, mut parts) = (Vec::new(), BTreeMap::new());
        for (before, after) in before.iter().zip(after) {
            let mut process = 0.0;
            for (part, spent) in after {
                // The CPU time of a thread that exits moves to the "rest" group, so a group's time can
                // decrease.
                let before = before.get(part).copied().unwrap_or(0);
                let micros = (spent as f64 - before as f64) / 1e3 / attempts;
                process += micros;
                *parts.entry(part).or_insert(0.0) += micros;
            }
            processes.push(process);
        }
        let waited = |quantile| load.waited.value_at_quantile(quantile) as f64;
        self.rounds.push(Round {
            rate: attempts / load.took.as_secs_f64(),
            p50: waited(0.5),
            p99: waited(0.99),
            client: load.client_cpu as f64 / 1e3 / attempts,
            processes,
            parts,
        });
    }

    /// Runs an extra round under `perf` to break down the measured CPU time.
    pub(crate) fn sample(&mut self, options: &Options, time: Duration) {
        let mut clients = self.clients(options);
        let load = || drop(clients.press(time, self.answers));
        self.profile = Some(Profile::of(&self.server.processes, self.median(Round::cpu), time, load));
    }

    /// Returns the minimum, median and maximum of `metric`.
    pub fn spread(&self, figure: impl Fn(&Round) -> f64) -> [f64; 3] {
        crate::spread(&self.rounds, figure)
    }

    pub fn median(&self, figure: impl Fn(&Round) -> f64) -> f64 {
        self.spread(figure)[1]
    }

    /// Returns the minimum, median and maximum of the per-round ratios of `metric` to that of `other`.
    pub fn beside(&self, other: &Contestant, figure: impl Fn(&Round) -> f64) -> [f64; 3] {
        crate::ratio(&self.rounds, &other.rounds, figure)
    }

    /// Returns the median CPU time of each process.
    pub fn by_process(&self) -> Vec<f64> {
        (0..self.server.processes.len())
            .map(|process| self.median(|round| round.processes[process]))
            .collect()
    }

    /// Returns the median CPU time of each thread group, summed over all processes.
    pub fn by_part(&self) -> BTreeMap<&'static str, f64> {
        self.rounds[0].parts.keys().map(|&part| (part, self.median(|round| round.parts[part]))).collect()
    }

    /// Returns all measurements as JSON, with ratios to each of `baselines`.
    pub fn json(&self, beside: &[&Contestant]) -> Value {
        let ratios = beside.iter().map(|other| {
            let ratio = |figure: fn(&Round) -> f64| self.beside(other, figure);
            (other.name, json!({"attempts": ratio(|round| round.rate), "cpu": ratio(Round::cpu)}))
        });
        json!({
            "name": self.name,
            "beside": ratios.collect::<BTreeMap<_, _>>(),
            "attempts_per_second": self.spread(|round| round.rate),
            "cpu_us": self.spread(Round::cpu),
            "cpu_us_by_process": self.by_process(),
            "cpu_us_by_part": self.by_part(),
            "profile": self.profile.as_ref().map(Profile::json),
            "client_cpu_us": self.median(|round| round.client),
            "p50_us": self.spread(|round| round.p50),
            "p99_us": self.spread(|round| round.p99),
        })
    }
}
