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

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "benchmarks print results and panic on errors"
)]

mod baselines;

use baselines::{Baseline, ServeOptions};
use clap::Parser;
use harness::{BenchTarget, CompareOptions, ProfileOptions, Server, binary_under_test, response_len};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    common: harness::HttpOptions,
    #[command(flatten)]
    disguise: ServeOptions,
    #[command(flatten)]
    against: CompareOptions,
    #[command(flatten)]
    detail: ProfileOptions,
}

/// More stock than a run can hold, but within the per-product maximum.
const UNITS: u32 = 999_000_000;
const GRANTED: u16 = 201;

fn main() {
    let options = Options::parse();
    if options.disguise.serve_if_requested() {
        return;
    }
    let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
    let mut targets = vec![BenchTarget::new("flashsale", Server::cluster(&binary, &[]), GRANTED)];
    targets.extend(options.against.start(GRANTED));
    targets.iter().for_each(|target| target.server.add_stock(&binary, UNITS));
    let response_bytes = response_len(targets[0].server.addresses[0]);
    let mut missing = Vec::new();
    for (name, baseline) in [("Redis", Baseline::Redis), ("PostgreSQL", Baseline::Postgres)] {
        match baseline.start(response_bytes) {
            Some(server) => targets.push(BenchTarget::new(name, server, GRANTED)),
            None => missing.push(name),
        }
    }
    targets.iter().for_each(|target| target.warm_up(&options.common));
    harness::run(
        "holds",
        targets,
        &["Redis", "PostgreSQL", "against"],
        &missing,
        &options.common,
        &options.detail,
    );
}
