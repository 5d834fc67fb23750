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
use harness::{Clients, Options, PLENTY, Server, measured, put_on_sale, spread};
use serde_json::{Map, Value, json};

/// Benchmark options.
#[derive(Parser)]
struct Told {
    #[command(flatten)]
    common: Options,
}

/// The measurements of one round, in the order of [`METRICS`].
type Round = [f64; 8];
const FIGURES: [&str; 8] =
    ["peak/s", "rate/s", "p50 ms", "p99 ms", "p99.9 ms", "most ms", "CPU µs", "the client's"];
/// Open-loop rate as a fraction of the peak rate.
const SHARE: f64 = 0.8;
/// More stock than a run can hold.
const UNITS: u32 = 999_000_000;
const REFUSED: u16 = 409;

fn main() {
    let Told { common } = Told::parse();
    let cluster = Server::cluster(&measured(env!("CARGO_BIN_EXE_flashsale")), &[]);
    put_on_sale(&cluster, &[PLENTY.to_owned()], UNITS);
    // Sell out the sample product.
    Clients::connect(&cluster.doors, common.connections).press(common.pace.round(), REFUSED);
    let rounds: Vec<Round> = (0..common.pace.rounds()).map(|_| measure(&cluster, &common)).collect();
    let figures = FIGURES.iter().enumerate().map(|(at, name)| (*name, spread(&rounds, |round| round[at])));
    if common.pace.json {
        let figures: Map<String, Value> =
            figures.map(|(name, spread)| (name.to_owned(), json!(spread))).collect();
        return println!("{}", json!({ "steady": figures }));
    }
    for (name, [least, median, most]) in figures {
        println!("{name:<12} {median:>10.2}   ({least:.2} to {most:.2})");
    }
}

fn measure(cluster: &Server, common: &Options) -> Round {
    let mut clients = Clients::connect(&cluster.doors, common.connections);
    let peak = clients.press(common.pace.round() / 2, REFUSED);
    let peak = peak.answered as f64 / peak.took.as_secs_f64();
    let before = cluster.cpu();
    let load = clients.steady(common.pace.round(), SHARE * peak);
    assert_eq!(load.others, 0, "{} responses had the expected status, but others did not", load.answered);
    let answered = load.answered as f64;
    let waited = |quantile| load.waited.value_at_quantile(quantile) as f64 / 1e3;
    let micros = |nanos: u64| nanos as f64 / 1e3 / answered;
    [
        peak,
        answered / load.took.as_secs_f64(),
        waited(0.5),
        waited(0.99),
        waited(0.999),
        load.waited.max() as f64 / 1e3,
        micros(cluster.cpu() - before),
        micros(load.client_cpu),
    ]
}
