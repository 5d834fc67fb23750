//! What does it cost to hold a unit, beside what others would build for it?
//!
//! The three nodes of a cluster grant holds, each to another buyer with another key, and each on a majority's disk before it is
//! told. In turns with them, in the same run, an axum server does the same job by a script in Redis that syncs each write, and
//! another by a function in PostgreSQL that locks the product's row; both on one disk only. They give answers of the same length.
//! All are on this machine, and so is the client.
//!
//! `cargo bench --bench holds`. `-- --quick` sees within seconds that it runs, `--json` prints one object. Redis and PostgreSQL are
//! taken from this machine (Debian's `redis-server` and `postgresql`); what is not there is left out, and said.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "a bench prints, and ends where it cannot go on"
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

/// More than are bought in a run, and no more than a product may have.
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
