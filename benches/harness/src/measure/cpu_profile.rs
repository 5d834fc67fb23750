//! Uses `perf` to break down a server's CPU time by function and by stage of request handling.

use std::collections::BTreeMap;
use std::fmt;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

/// Sampling frequency in Hz. A prime, so that samples do not synchronize with timers.
const SAMPLE_FREQUENCY_HZ: &str = "4999";
/// Number of functions to report.
const TOP_FUNCTION_COUNT: usize = 20;

/// Stages of request handling. A function belongs to the first stage that lists a prefix of its Rust path.
const PATH_PREFIXES_BY_STAGE: [(&str, &[&str]); 11] = [
    ("HTTP", &["hyper", "http", "axum", "matchit", "tower"]),
    ("gateway", &["gateway", "flashsale", "serde", "telemetry", "sha2", "uuid", "api_model"]),
    ("route", &["node::route", "engine::types::idempotency"]),
    ("peers", &["raft::peer", "node::assembly::peer_request_handler"]),
    ("disk", &["raft::log", "raft::disk", "raft::snapshot", "engine::snapshot", "crc32c"]),
    ("actor", &["node", "raft", "actix"]),
    ("codec", &["bincode", "primitives::codec", "engine::types", "smol_str"]),
    ("engine", &["engine"]),
    ("openraft", &["openraft"]),
    ("runtime", &["tokio", "mio", "futures", "core::future"]),
    ("memory", &["mi_", "_mi_", "malloc", "_int_", "cfree", "__mem"]),
];

/// CPU microseconds per request, by stage and by function, in descending order.
pub(crate) struct CpuProfile {
    micros_by_stage: Vec<(String, f64)>,
    micros_by_function: Vec<(String, f64)>,
}

impl CpuProfile {
    /// Samples `pids` while `run_load` runs for `duration`.
    ///
    /// Sampling adds overhead, so the samples give only proportions. They are scaled to
    /// `cpu_micros_per_request`, the CPU time per request that was measured without sampling.
    pub(crate) fn record(
        pids: &[i32],
        cpu_micros_per_request: f64,
        duration: Duration,
        run_load: impl FnOnce(),
    ) -> CpuProfile {
        let dir = tempfile::tempdir().unwrap();
        let perf = |arguments: &[&str]| {
            let mut perf = Command::new("perf");
            perf.args(arguments).current_dir(dir.path()).stdin(Stdio::null());
            perf
        };
        let pids = pids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        let mut recording =
            perf(&["record", "-q", "-N", "-o", "samples", "-e", "cpu-clock", "-F", SAMPLE_FREQUENCY_HZ])
                .args(["-p", &pids, "--", "sleep", &duration.as_secs_f64().to_string()])
                .spawn()
                .expect("--stages requires perf (Debian package linux-perf)");
        run_load();
        assert!(recording.wait().unwrap().success(), "perf record failed; check kernel.perf_event_paranoid");
        let report =
            perf(&["report", "-i", "samples", "--stdio", "--fields", "sample,sym"]).output().unwrap();
        CpuProfile::parse(&String::from_utf8_lossy(&report.stdout), cpu_micros_per_request)
    }

    /// Parses lines such as `12  [k] tcp_ack`.
    fn parse(report: &str, cpu_micros_per_request: f64) -> CpuProfile {
        let rows = report.lines().filter_map(|line| {
            let (samples, rest) = line.split_once('[')?;
            let (mode, function) = rest.trim_end().split_once("] ")?;
            let stage = if mode == "k" { "kernel" } else { stage_of_function(function) };
            Some((stage, function, samples.trim().parse::<f64>().ok()?))
        });
        let total: f64 = rows.clone().map(|(_, _, samples)| samples).sum();
        assert!(total > 0.0, "perf recorded no samples");
        let micros_by_stage = sum_by_name(
            rows.clone().map(|(stage, _, samples)| (stage, samples / total * cpu_micros_per_request)),
        );
        let mut micros_by_function = sum_by_name(
            rows.map(|(_, function, samples)| (function, samples / total * cpu_micros_per_request)),
        );
        micros_by_function.truncate(TOP_FUNCTION_COUNT);
        CpuProfile { micros_by_stage, micros_by_function }
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"cpu_us_by_stage": self.micros_by_stage, "cpu_us_by_function": self.micros_by_function})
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

impl fmt::Display for CpuProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stages: Vec<_> =
            self.micros_by_stage.iter().map(|(stage, micros)| format!("{stage} {micros:.2}")).collect();
        write!(f, "by stage: {}", stages.join(", "))?;
        self.micros_by_function
            .iter()
            .try_for_each(|(function, micros)| write!(f, "\n{micros:>8.2} {function}"))
    }
}

/// Returns the stage of a user-space function, based on the first recognized path in its symbol name.
///
/// A generic standard library function is thus attributed to its type argument. Inlined code is attributed to
/// its caller.
fn stage_of_function(function: &str) -> &'static str {
    let stage = |path: &str| {
        PATH_PREFIXES_BY_STAGE
            .iter()
            .find(|(_, prefixes)| prefixes.iter().any(|prefix| path.starts_with(prefix)))
    };
    function.split(['<', ' ', '&']).find_map(stage).map_or("other", |(name, _)| name)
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
        assert_eq!(CpuProfile::parse(report, 16.0).to_json(), expected);
    }

    #[test]
    fn first_recognized_path_decides_stage() {
        for (function, stage) in [
            ("<hyper::proto::h1::role::Server as hyper::proto::h1::Http1Transaction>::parse", "HTTP"),
            ("core::ptr::drop_in_place<bincode::error::DecodeError>", "codec"),
            ("raft::peer::stream::write::write_frames::{{closure}}", "peers"),
            ("node::replica::shard::claims::PendingClaims::acquire", "actor"),
            ("openraft::core::raft_core::RaftCore<C,NF,LS,SM>::handle_notification", "openraft"),
            ("core::str::converts::from_utf8", "other"),
        ] {
            assert_eq!(stage_of_function(function), stage, "{function}");
        }
    }
}
