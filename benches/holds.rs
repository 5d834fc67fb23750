//! Measures the cost of a hold, compared with Redis and PostgreSQL implementations.
//!
//! A three-node cluster grants holds, each with a new buyer and idempotency key, and each durable on a quorum
//! before the response. In alternating rounds, two axum servers do the same job: one with a Redis script that
//! syncs every write, the other with a PostgreSQL function that locks the product's row. Both write to a
//! single disk and return responses of the same length as flashsale's. The servers and the client share this
//! machine.
//!
//! Run with `cargo bench --bench holds`. After `--`, `--quick` runs a smoke test and `--json` prints one JSON
//! object. Redis and PostgreSQL must be installed locally (Debian's `redis-server` and `postgresql`); a
//! missing one is skipped and reported.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod baselines;

use baselines::{Baseline, ServeOptions};
use clap::Parser;
use harness::{AnalysisOptions, BenchTarget, GRANTED, Server, binary_under_test, response_len};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    http: harness::HttpOptions,
    #[command(flatten)]
    serve: ServeOptions,
    #[command(flatten)]
    analysis: AnalysisOptions,
}

fn main() {
    let options = Options::parse();
    if options.serve.serve_if_requested() {
        return;
    }
    let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
    let mut targets = vec![BenchTarget::new("flashsale", Server::cluster(&binary, &[]), GRANTED)];
    targets.extend(BenchTarget::against(&options.analysis, GRANTED));
    targets.iter().for_each(|target| target.server.add_stock(&binary));
    let response_bytes = response_len(targets[0].server.addresses[0]);
    let mut missing = Vec::new();
    for (name, baseline) in [("Redis", Baseline::Redis), ("PostgreSQL", Baseline::Postgres)] {
        match baseline.start(response_bytes) {
            Some(server) => targets.push(BenchTarget::new(name, server, GRANTED)),
            None => missing.push(name),
        }
    }
    targets.iter().for_each(|target| target.warm_up(&options.http));
    let baselines = ["Redis", "PostgreSQL", "against"];
    harness::compare("holds", targets, &baselines, &missing, &options.http, &options.analysis);
}
