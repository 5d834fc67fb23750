//! Measures the cost of refusing a reservation request, compared with a minimal web server.
//!
//! A sold-out three-node cluster receives requests, each with a new buyer and idempotency key. In alternating
//! rounds, a bare axum server receives the same load: it parses the same body, reads the same two headers and
//! returns a response of the same length. The servers and the client share this machine, so the figure to
//! compare is server CPU time.
//!
//! Run with `cargo bench --bench attempts`. After `--`, `--quick` runs a smoke test, `--json` prints one JSON
//! object, `--against PATH` adds another flashsale build, `--limited` adds this build with all limits
//! enabled, and `--stages` breaks CPU time down by stage.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod baselines;

use baselines::{Baseline, ServeOptions};
use clap::Parser;
use harness::{AnalysisOptions, BenchTarget, REFUSED, Server, binary_under_test, response_len};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    http: harness::HttpOptions,
    #[command(flatten)]
    serve: ServeOptions,
    #[command(flatten)]
    analysis: AnalysisOptions,
    /// Also measure a cluster with all rate and connection limits enabled.
    #[arg(long)]
    limited: bool,
}

/// Enables every limit, with thresholds that the load never reaches.
const LIMITS: [(&str, &str); 5] = [
    ("FLASHSALE__LIMITS__PER_IP", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__PER_BUYER", "1000/s burst 1000"),
    ("FLASHSALE__LIMITS__GLOBAL", "1000000/s burst 1000000"),
    ("FLASHSALE__LIMITS__SUSPICIOUS", "1000000/s"),
    ("FLASHSALE__LIMITS__CONNECTIONS_PER_IP", "1000000"),
];

fn main() {
    let options = Options::parse();
    if options.serve.serve_if_requested() {
        return;
    }
    let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
    let mut targets = vec![BenchTarget::new("flashsale", Server::cluster(&binary, &[]), REFUSED)];
    if options.limited {
        targets.push(BenchTarget::new("with limits", Server::cluster(&binary, &LIMITS), REFUSED));
    }
    targets.extend(BenchTarget::against(&options.analysis, REFUSED));
    // The warm-up sells out the sample product.
    targets.iter().for_each(|target| target.warm_up(&options.http));
    let bare = Baseline::Bare.start(response_len(targets[0].server.addresses[0])).unwrap();
    let bare = BenchTarget::new("bare axum", bare, REFUSED);
    bare.warm_up(&options.http);
    targets.push(bare);
    harness::compare("attempts", targets, &["bare axum", "against"], &[], &options.http, &options.analysis);
}
