//! Measures the CPU usage of an idle cluster.
//!
//! Starts three nodes with three shards and reports each node's CPU time as a percentage of one core.
//!
//! Run with `cargo bench --bench idle`. Append `-- --quick` for a short smoke test, or `-- --json` to print
//! the results as one JSON object.

#![allow(clippy::print_stdout, reason = "benchmarks print results")]

use clap::Parser;
use harness::{RunOptions, RunningDeployment, binary_under_test, cpu_time, min_median_max};
use serde_json::json;

fn main() {
    let options = RunOptions::parse();
    let cluster = RunningDeployment::start_cluster(&binary_under_test(env!("CARGO_BIN_EXE_flashsale")), &[]);
    // Wait for startup work to finish.
    std::thread::sleep(options.round_duration());
    let cpu_nanos = || cluster.pids.iter().map(|&pid| cpu_time::total_nanos(pid)).collect::<Vec<_>>();
    let mut rounds = Vec::new();
    for _ in 0..options.round_count() {
        let before = cpu_nanos();
        std::thread::sleep(options.round_duration());
        let percent_per_nano = 100.0 / options.round_duration().as_nanos() as f64;
        let deltas = cpu_nanos().into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
        rounds.push(deltas.map(|nanos| nanos as f64 * percent_per_nano).collect::<Vec<_>>());
    }
    let usage_by_node =
        (0..cluster.pids.len()).map(|node| min_median_max(&rounds, |round: &Vec<f64>| round[node]));
    if options.json {
        return println!("{}", json!({ "idle": usage_by_node.collect::<Vec<_>>() }));
    }
    for (node, [min, median, max]) in (1..).zip(usage_by_node) {
        println!("node {node} {median:>5.1} % of a core   ({min:.1} to {max:.1})");
    }
}
