//! Measures latency at 80% of a cluster's peak throughput.
//!
//! A closed-loop phase finds the peak rate, and an open-loop phase then sends attempts at 80% of it. Latency
//! counts from each attempt's scheduled time, so a stall affects every attempt that was due during it (no
//! coordinated omission). One attempt in 1,000 is granted and the rest are refused. The nodes and the client
//! share this machine.
//!
//! Run with `cargo bench --bench steady`. After `--`, `--quick` runs a smoke test, `--json` prints one JSON
//! object and `--connections` sets the number of connections.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "benchmarks print results and panic on errors"
)]

use clap::Parser;
use harness::{
    HttpClients, HttpOptions, IN_STOCK_PRODUCT, Server, binary_under_test, create_products, min_median_max,
};
use serde_json::{Map, Value, json};

/// Benchmark options.
#[derive(Parser)]
struct BenchArgs {
    #[command(flatten)]
    common: HttpOptions,
}

/// The measurements of one round, in the order of [`METRICS`].
type Round = [f64; 8];
const METRICS: [&str; 8] =
    ["peak/s", "rate/s", "p50 ms", "p99 ms", "p99.9 ms", "most ms", "CPU µs", "the client's"];
/// Open-loop rate as a fraction of the peak rate.
const LOAD_FACTOR: f64 = 0.8;
/// More stock than a run can hold.
const UNITS: u32 = 999_000_000;
const REFUSED: u16 = 409;

fn main() {
    let BenchArgs { common } = BenchArgs::parse();
    let cluster = Server::cluster(&binary_under_test(env!("CARGO_BIN_EXE_flashsale")), &[]);
    create_products(&cluster, &[IN_STOCK_PRODUCT.to_owned()], UNITS);
    // Sell out the sample product.
    HttpClients::connect(&cluster.addresses, common.connections)
        .run_closed_loop(common.pace.round_duration(), REFUSED);
    let rounds: Vec<Round> = (0..common.pace.rounds()).map(|_| measure(&cluster, &common)).collect();
    let metrics = METRICS
        .iter()
        .enumerate()
        .map(|(index, name)| (*name, min_median_max(&rounds, |round| round[index])));
    if common.pace.json {
        let metrics: Map<String, Value> =
            metrics.map(|(name, summary)| (name.to_owned(), json!(summary))).collect();
        return println!("{}", json!({ "steady": metrics }));
    }
    for (name, [min, median, max]) in metrics {
        println!("{name:<12} {median:>10.2}   ({min:.2} to {max:.2})");
    }
}

fn measure(cluster: &Server, common: &HttpOptions) -> Round {
    let mut clients = HttpClients::connect(&cluster.addresses, common.connections);
    let peak = clients.run_closed_loop(common.pace.round_duration() / 2, REFUSED);
    let peak = peak.expected as f64 / peak.elapsed.as_secs_f64();
    let before = cluster.cpu_nanos();
    let result = clients.run_open_loop(common.pace.round_duration(), LOAD_FACTOR * peak);
    assert_eq!(
        result.unexpected, 0,
        "{} responses had the expected status, but others did not",
        result.expected
    );
    let responses = result.expected as f64;
    let latency_ms = |quantile| result.latency.value_at_quantile(quantile) as f64 / 1e3;
    let micros_per_response = |nanos: u64| nanos as f64 / 1e3 / responses;
    [
        peak,
        responses / result.elapsed.as_secs_f64(),
        latency_ms(0.5),
        latency_ms(0.99),
        latency_ms(0.999),
        result.latency.max() as f64 / 1e3,
        micros_per_response(cluster.cpu_nanos() - before),
        micros_per_response(result.client_cpu),
    ]
}
