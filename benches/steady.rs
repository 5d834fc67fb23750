//! Measures latency at 80% of a cluster's peak throughput.
//!
//! A closed-loop phase finds the peak rate, and an open-loop phase then sends reservation requests at 80% of
//! that rate. Latency counts from each request's scheduled time, so a stall affects every request that was
//! due during the stall (no coordinated omission). One request in 1,000 is granted and the rest are refused.
//! The nodes and the client share this machine.
//!
//! Run with `cargo bench --bench steady`. After `--`, `--quick` runs a smoke test, `--json` prints one JSON
//! object and `--connections` sets the number of connections.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

use clap::Parser;
use harness::{
    HttpClients, HttpOptions, IN_STOCK_PRODUCT, RESERVATION_REFUSED_STATUS, RunningDeployment,
    binary_under_test, min_median_max,
};
use serde_json::{Map, Value, json};

/// The measurements of one round, in the order of [`METRIC_LABELS`].
type RoundMetrics = [f64; 8];
const METRIC_LABELS: [&str; 8] =
    ["peak/s", "rate/s", "p50 ms", "p99 ms", "p99.9 ms", "most ms", "CPU µs", "the client's"];
/// Open-loop rate as a fraction of the peak rate.
const LOAD_FACTOR: f64 = 0.8;

fn main() {
    let options = HttpOptions::parse();
    let cluster = RunningDeployment::start_cluster(&binary_under_test(env!("CARGO_BIN_EXE_flashsale")), &[]);
    cluster.create_products(&[IN_STOCK_PRODUCT.to_owned()]);
    // Most requests ask for a second product, which has little stock. This warm-up sells it out, so that the
    // measured requests for it are refused.
    HttpClients::connect(&cluster.addresses, options.connections)
        .run_closed_loop(options.run.round_duration(), RESERVATION_REFUSED_STATUS);
    let rounds: Vec<RoundMetrics> =
        (0..options.run.round_count()).map(|_| measure_round(&cluster, &options)).collect();
    let summaries = (0..METRIC_LABELS.len()).map(|index| min_median_max(&rounds, |round| round[index]));
    let metrics = METRIC_LABELS.into_iter().zip(summaries);
    if options.run.json {
        let metrics: Map<String, Value> =
            metrics.map(|(name, summary)| (name.to_owned(), json!(summary))).collect();
        return println!("{}", json!({ "steady": metrics }));
    }
    for (name, [min, median, max]) in metrics {
        println!("{name:<12} {median:>10.2}   ({min:.2} to {max:.2})");
    }
}

fn measure_round(cluster: &RunningDeployment, options: &HttpOptions) -> RoundMetrics {
    let mut clients = HttpClients::connect(&cluster.addresses, options.connections);
    let peak_rate = clients
        .run_closed_loop(options.run.round_duration() / 2, RESERVATION_REFUSED_STATUS)
        .expected_per_second();
    let cpu_before = cluster.cpu_nanos();
    let result = clients.run_open_loop(options.run.round_duration(), LOAD_FACTOR * peak_rate);
    assert_eq!(
        result.unexpected_count, 0,
        "{} responses had the expected status, but others did not",
        result.expected_count
    );
    let [p50, p99, p999] = [0.5, 0.99, 0.999].map(|quantile| result.latency_ms(quantile));
    let server_cpu_us = result.micros_per_request(cluster.cpu_nanos() - cpu_before);
    let client_cpu_us = result.micros_per_request(result.client_cpu_nanos);
    [
        peak_rate,
        result.expected_per_second(),
        p50,
        p99,
        p999,
        result.latency_us.max() as f64 / 1e3,
        server_cpu_us,
        client_cpu_us,
    ]
}
