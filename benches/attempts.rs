//! What does it cost to refuse an attempt, beside the least that a web server can do?
//!
//! The three nodes of a cluster that has sold out are sent attempts, each of another buyer with another key. In turns with them,
//! in the same run, a bare axum server is sent the same: it parses the same body, reads the same two headers, and gives an
//! answer of the same length. All are on this machine, and so is the client; what counts is the servers' CPU time.
//!
//! `cargo bench --bench attempts`. `-- --quick` sees within seconds that it runs, `--json` prints one object, `--against PATH`
//! takes another build of flashsale into the run, and `--limited` the same one with every limit on; `--stages` tells where the time goes.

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
    /// A cluster with every limit on as well.
    #[arg(long)]
    limited: bool,
}

/// Every limit, and none that anybody runs into.
const LIMITS: [(&str, &str); 5] = [
    ("FLASHSALE__LIMITS__PER_IP", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__PER_BUYER", "1000/s burst 1000"),
    ("FLASHSALE__LIMITS__GLOBAL", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__SUSPICIOUS", "1000000/s"),
    ("FLASHSALE__LIMITS__CONNECTIONS_PER_IP", "1000000"),
];
const REFUSED: u16 = 409;

fn main() {
    let options = Options::parse();
    if options.disguise.wear() {
        return;
    }
    let own = measured(env!("CARGO_BIN_EXE_flashsale"));
    let mut contestants = vec![Contestant::new("flashsale", Server::cluster(&own, &[]), REFUSED)];
    if options.limited {
        contestants.push(Contestant::new("with limits", Server::cluster(&own, &LIMITS), REFUSED));
    }
    contestants.extend(options.against.start(REFUSED));
    // What a cluster has to begin with is sold in this.
    contestants.iter().for_each(|contestant| contestant.warm_up(&options.common));
    let bare = Rival::Bare.start(answer_bytes(contestants[0].server.doors[0]));
    contestants.extend(bare.map(|bare| Contestant::new("bare axum", bare, REFUSED)));
    contestants.iter().rev().take(1).for_each(|bare| bare.warm_up(&options.common));
    harness::run("attempts", contestants, &["bare axum", "against"], &[], &options.common, &options.detail);
}
