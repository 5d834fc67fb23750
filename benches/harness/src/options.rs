//! Command-line options shared by the benchmarks.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser};

/// Options for the duration and output of a benchmark.
#[derive(Parser)]
pub(crate) struct RunOptions {
    /// Run one short round as a smoke test.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Number of rounds.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Length of a round in seconds. If the machine's speed drifts, many short rounds detect small
    /// differences better than a few long ones.
    #[arg(long, default_value_t = 4.0, value_parser = parse_seconds)]
    seconds: f64,
    /// Print the results as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

impl RunOptions {
    pub(crate) fn round_count(&self) -> usize {
        if self.quick { 1 } else { self.rounds.into() }
    }

    pub(crate) fn round_duration(&self) -> Duration {
        Duration::from_secs_f64(if self.quick { 0.5 } else { self.seconds })
    }
}

fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.ok_or_else(|| "expected a number from 0.1 to 3600".to_owned())
}

/// Options for benchmarks of HTTP servers.
#[derive(Parser)]
pub(crate) struct HttpOptions {
    #[command(flatten)]
    pub(crate) run: RunOptions,
    /// Number of concurrent clients, each with its own connection.
    #[arg(long, default_value_t = 64)]
    pub(crate) connections: usize,
    /// Run the nodes under Linux's default scheduling policy instead of SCHED_BATCH.
    #[arg(long)]
    pub(crate) default_scheduler: bool,
    /// Send all requests to one node, for six products on all shards.
    #[arg(long)]
    pub(crate) one_node: bool,
}

/// Options for comparing with another build and for profiling.
#[derive(Args)]
pub(crate) struct AnalysisOptions {
    /// Path to another flashsale binary to compare with.
    #[arg(long, value_name = "PATH")]
    pub(crate) against: Option<PathBuf>,
    /// Run an extra round under `perf` and report CPU time by request processing stage and by function.
    #[arg(long)]
    stages: bool,
}

impl AnalysisOptions {
    /// Returns how long to run the profiler, or `None` if profiling is off.
    pub(crate) fn profile_duration(&self) -> Option<Duration> {
        self.stages.then_some(Duration::from_secs(5))
    }
}
