//! Measures the CPU usage of an idle cluster.
//!
//! Starts three nodes with three shards and reports each node's CPU time as a percentage of one core.
//!
//! Run with `cargo bench --bench idle`. After `--`, `--quick` runs a smoke test and `--json` prints one JSON
//! object.

#![allow(clippy::print_stdout, missing_docs, reason = "benchmarks print results")]

use clap::Parser;
use harness::{Pace, Server, measured, spent, spread};
use serde_json::json;

/// Benchmark options.
#[derive(Parser)]
struct Options {
    #[command(flatten)]
    pace: Pace,
}

fn main() {
    let Options { pace } = Options::parse();
    let cluster = Server::cluster(&measured(env!("CARGO_BIN_EXE_flashsale")), &[]);
    // Wait for startup work to finish.
    std::thread::sleep(pace.round());
    let used = || cluster.processes.iter().map(|&process| spent::total(process)).collect::<Vec<_>>();
    let mut rounds = Vec::new();
    for _ in 0..pace.rounds() {
        let before = used();
        std::thread::sleep(pace.round());
        let percent = 100.0 / pace.round().as_nanos() as f64;
        let took = used().into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
        rounds.push(took.map(|nanos| nanos as f64 * percent).collect::<Vec<_>>());
    }
    let nodes = (0..cluster.processes.len()).map(|node| spread(&rounds, |round: &Vec<f64>| round[node]));
    if pace.json {
        return println!("{}", json!({ "idle": nodes.collect::<Vec<_>>() }));
    }
    for (node, [least, median, most]) in (1..).zip(nodes) {
        println!("node {node} {median:>5.1} % of a core   ({least:.1} to {most:.1})");
    }
}
