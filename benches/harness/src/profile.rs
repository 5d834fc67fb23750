//! Breaks down CPU time by stage and by function using `perf`.

use std::collections::BTreeMap;
use std::fmt;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::stage;

/// Sampling frequency in Hz. A prime, so that samples do not synchronize with timers.
const FREQUENCY: &str = "4999";
/// Number of functions to report.
const TOP_FUNCTIONS: usize = 20;

/// CPU microseconds per attempt, in descending order.
pub struct Profile {
    stages: Vec<(String, f64)>,
    functions: Vec<(String, f64)>,
}

impl Profile {
    /// Samples `pids` while `run_load` runs for `duration`.
    ///
    /// Sampling adds overhead, so the samples only apportion `micros`, the CPU time per attempt measured
    /// without it.
    pub fn record(pids: &[i32], micros: f64, duration: Duration, run_load: impl FnOnce()) -> Profile {
        let dir = tempfile::tempdir().unwrap();
        let perf = |arguments: &[&str]| {
            let mut perf = Command::new("perf");
            perf.args(arguments).current_dir(dir.path()).stdin(Stdio::null());
            perf
        };
        let pids = pids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        let mut recording =
            perf(&["record", "-q", "-N", "-o", "samples", "-e", "cpu-clock", "-F", FREQUENCY])
                .args(["-p", &pids, "--", "sleep", &duration.as_secs_f64().to_string()])
                .spawn()
                .expect("--stages requires perf (Debian package linux-perf)");
        run_load();
        assert!(recording.wait().unwrap().success(), "perf record failed; check kernel.perf_event_paranoid");
        let report =
            perf(&["report", "-i", "samples", "--stdio", "--fields", "sample,sym"]).output().unwrap();
        Profile::parse(&String::from_utf8_lossy(&report.stdout), micros)
    }

    /// Parses lines such as `12  [k] tcp_ack`.
    fn parse(report: &str, micros: f64) -> Profile {
        let rows = report.lines().filter_map(|line| {
            let (samples, rest) = line.split_once('[')?;
            let (mode, function) = rest.trim_end().split_once("] ")?;
            let stage = if mode == "k" { "kernel" } else { stage::classify(function) };
            Some((stage, function, samples.trim().parse::<f64>().ok()?))
        });
        let total: f64 = rows.clone().map(|(_, _, samples)| samples).sum();
        assert!(total > 0.0, "perf recorded no samples");
        let stages = sum_by_name(rows.clone().map(|(stage, _, samples)| (stage, samples / total * micros)));
        let mut functions =
            sum_by_name(rows.map(|(_, function, samples)| (function, samples / total * micros)));
        functions.truncate(TOP_FUNCTIONS);
        Profile { stages, functions }
    }

    pub fn to_json(&self) -> Value {
        json!({"cpu_us_by_stage": self.stages, "cpu_us_by_function": self.functions})
    }
}

/// Sums the values by name and sorts the sums in descending order.
fn sum_by_name<'a>(values: impl Iterator<Item = (&'a str, f64)>) -> Vec<(String, f64)> {
    let mut sums = BTreeMap::<String, f64>::new();
    values.for_each(|(name, value)| *sums.entry(name.to_owned()).or_default() += value);
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by(|(_, one), (_, other)| other.total_cmp(one));
    sums
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stages: Vec<_> =
            self.stages.iter().map(|(stage, micros)| format!("{stage} {micros:.2}")).collect();
        write!(f, "by stage: {}", stages.join(", "))?;
        self.functions.iter().try_for_each(|(function, micros)| write!(f, "\n{micros:>8.2} {function}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apportions_cpu_time_by_samples() {
        let report = "# Samples: 8\n\n  3  [k] tcp_ack  \n  2  [.] engine::find\n  2  [.] engine::find\n  1  [.] engine::add\n";
        let expected = json!({
            "cpu_us_by_stage": [["engine", 10.0], ["kernel", 6.0]],
            "cpu_us_by_function": [["engine::find", 8.0], ["tcp_ack", 6.0], ["engine::add", 2.0]],
        });
        assert_eq!(Profile::parse(report, 16.0).to_json(), expected);
    }
}
