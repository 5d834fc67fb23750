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

mod rivals;

use clap::Parser;

use harness::{Against, Contestant, Detail, Server, answer_bytes, measured};
use rivals::{Disguise, Rival};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    common: harness::Options,
    #[command(flatten)]
    disguise: Disguise,
    #[command(flatten)]
    against: Against,
    #[command(flatten)]
    detail: Detail,
}

/// More stock than a run can hold, but within the per-product maximum.
const UNITS: u32 = 999_000_000;
const GRANTED: u16 = 201;

fn main() {
    let options = Options::parse();
    if options.disguise.wear() {
        return;
    }
    let own = measured(env!("CARGO_BIN_EXE_flashsale"));
    let mut contestants = vec![Contestant::new("flashsale", Server::cluster(&own, &[]), GRANTED)];
    contestants.extend(options.against.start(GRANTED));
    contestants.iter().for_each(|contestant| contestant.server.stock(&own, UNITS));
    let bytes = answer_bytes(contestants[0].server.doors[0]);
    let mut missing = Vec::new();
    for (name, rival) in [("Redis", Rival::Redis), ("PostgreSQL", Rival::Postgres)] {
        match rival.start(bytes) {
            Some(server) => contestants.push(Contestant::new(name, server, GRANTED)),
            None => missing.push(name),
        }
    }
    contestants.iter().for_each(|contestant| contestant.warm_up(&options.common));
    harness::run(
        "holds",
        contestants,
        &["Redis", "PostgreSQL", "against"],
        &missing,
        &options.common,
        &options.detail,
    );
}
