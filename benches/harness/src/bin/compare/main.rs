//! Compares a flashsale cluster with baselines, and with itself under other conditions.
//!
//! This executable also serves the baselines, so they have its compiler settings and allocator.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod attempts;
mod baselines;
mod batch;
mod cluster;
mod comparison;
mod holds;
mod jwt;
mod overload;
mod production;
mod report;
mod restart;
mod scale_out;
mod setup;
mod table;
mod target;
mod train;

use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// The server's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures flashsale clusters and their baselines in alternating rounds.
///
/// FLASHSALE_BIN names the binary to measure; the default is `flashsale` in this program's directory. Build both
/// with the same profile, because this program also serves the baselines.
#[derive(Parser)]
#[command(name = "compare")]
struct Arguments {
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Subcommand)]
enum Scenario {
    /// Refusals, beside a bare axum server.
    Attempts(attempts::Options),
    /// Holds, beside axum with Redis and with PostgreSQL.
    Holds(holds::Options),
    /// Refusals with a JWT that was seen before, beside refusals with `Buyer-Id`.
    Jwt(jwt::Options),
    /// The batch route, beside the single route and beside axum with pipelined Redis.
    Batch(batch::Options),
    /// TLS, first-seen JWTs, limits and a new connection per buyer, beside axum doing the same.
    Production(production::Options),
    /// Refusals with 14,000 and more connections to one node, below and above its default limit.
    Connections(overload::connections::Options),
    /// Refusals and payments while more clients than the limit reconnect at once.
    Overload(overload::Options),
    /// The restart of a cluster with many live orders, beside that of another binary.
    Restart(restart::Options),
    #[command(flatten)]
    ScaleOut(scale_out::Scenario),
    /// Runs the scenarios from `attempts` to `restart` and prints their ratios as one Markdown table.
    Table(table::Options),
    /// Exercises the server and the baselines for profile-guided optimization.
    Train(train::Options),
    #[command(hide = true)]
    Serve(baselines::ServeOptions),
}

fn main() -> ExitCode {
    let scenario = Arguments::parse().scenario;
    let sibling_binary = std::env::current_exe().unwrap().with_file_name("flashsale");
    let binary = harness::binary_under_test(&sibling_binary.to_string_lossy());
    if binary == sibling_binary && !binary.exists() && !matches!(scenario, Scenario::Serve(_)) {
        eprintln!("compare: {} does not exist; build it or set FLASHSALE_BIN", binary.display());
        return ExitCode::FAILURE;
    }
    run(&scenario, &binary)
}

fn run(scenario: &Scenario, binary: &Path) -> ExitCode {
    match scenario {
        Scenario::Attempts(options) => attempts::run(options, binary).print(&options.common.http.run),
        Scenario::Holds(options) => holds::run(options, binary).print(&options.common.http.run),
        Scenario::Jwt(options) => jwt::run(options, binary).print(&options.common.http.run),
        Scenario::Batch(options) => batch::run(options, binary).print(&options.common.http.run),
        Scenario::Production(options) => production::run(options, binary).print(&options.common.http.run),
        Scenario::Connections(options) => overload::connections::run(options, binary).print(&options.run),
        Scenario::Overload(options) => overload::run(options, binary).print(&options.run),
        Scenario::Restart(options) => restart::run(options, binary).print(&options.run),
        Scenario::ScaleOut(scenario) => scale_out::run(scenario, binary),
        Scenario::Table(options) => return table::run(options),
        Scenario::Train(options) => train::run(options, binary),
        Scenario::Serve(options) => baselines::serve(options),
    }
    ExitCode::SUCCESS
}
