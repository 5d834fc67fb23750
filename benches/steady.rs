//! What does a buyer wait while attempts come at four fifths of the rate that a cluster can bear?
//!
//! First clients ask as fast as they are answered, which tells that rate. Then attempts come at four fifths of it, however those
//! before them fare: what one waits counts from when it was to come, so that a standstill counts for all who came meanwhile. One of
//! a thousand is granted, the others are refused. The nodes and the client share this machine.
//!
//! `cargo bench --bench steady`. `-- --quick` sees within seconds that it runs, `--json` prints one object, `--connections` says
//! over how many.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "a bench prints, and ends where it cannot go on"
)]

use clap::Parser;
use harness::{Clients, Options, PLENTY, Server, measured, put_on_sale, spread};
use serde_json::{Map, Value, json};

/// As a bench is called by cargo.
#[derive(Parser)]
struct Told {
    #[command(flatten)]
    common: Options,
}

/// What was measured in a round, in the order in which it is told.
type Round = [f64; 8];
const FIGURES: [&str; 8] =
    ["peak/s", "rate/s", "p50 ms", "p99 ms", "p99.9 ms", "most ms", "CPU µs", "the client's"];
/// Of the peak.
const SHARE: f64 = 0.8;
/// More than are bought in a run.
const UNITS: u32 = 999_000_000;
const REFUSED: u16 = 409;

fn main() {
    let Told { common } = Told::parse();
    let cluster = Server::cluster(&measured(env!("CARGO_BIN_EXE_flashsale")), &[]);
    put_on_sale(&cluster, &[PLENTY.to_owned()], UNITS);
    // What a cluster has to begin with is sold in this.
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
    assert_eq!(load.others, 0, "of {} answers some had another status than was expected", load.answered);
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
