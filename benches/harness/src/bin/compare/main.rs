//! Benchmarks a flashsale cluster against baseline servers (axum alone, or with Redis or PostgreSQL), and
//! against itself under other conditions.
//!
//! The baseline servers run from this executable, so they use its compiler settings and allocator.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod baselines;
mod batch_reservations;
mod cluster;
mod comparison;
mod granted_reservations;
mod jwt;
mod overload;
mod pgo_training;
mod production_overhead;
mod refusal_cpu_time;
mod report;
mod restart;
mod scale_out;
mod server_setup;
mod server_under_load;
mod summary_table;

use std::path::Path;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// The same allocator that the flashsale server uses.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures flashsale clusters and baseline servers in alternating rounds.
///
/// FLASHSALE_BIN names the binary to measure; the default is `flashsale` in this program's directory. Build
/// both programs with the same profile, because this program also runs the baseline servers.
#[derive(Parser)]
#[command(name = "compare")]
struct Arguments {
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Subcommand)]
enum Scenario {
    /// Compares the cost of refusing requests for a sold-out product with a bare axum server.
    Attempts(refusal_cpu_time::Options),
    /// Compares the cost of granting reservations with axum servers that use Redis or PostgreSQL.
    Holds(granted_reservations::Options),
    /// Compares the cost of identifying a buyer by an already verified JWT and by the `Buyer-Id` header.
    Jwt(jwt::Options),
    /// Compares the batch reservation endpoint with the non-batch endpoint and with pipelined Redis.
    Batch(batch_reservations::Options),
    /// Measures the cost of TLS, new JWTs, rate limits and a new connection per buyer, compared with axum.
    Production(production_overhead::Options),
    /// Measures refused reservations per second with 14,000 or more connections to one node, below and above
    /// its default connection limit.
    Connections(overload::connections::Options),
    /// Measures refused reservations and payments while more clients reconnect than the connection limit
    /// allows.
    Overload(overload::Options),
    /// Compares how long two binaries take to restart a cluster with many unarchived orders.
    Restart(restart::Options),
    #[command(flatten)]
    ScaleOut(scale_out::Scenario),
    /// Runs the scenarios from `attempts` to `restart` and prints their ratios as one Markdown table.
    Table(summary_table::Options),
    /// Exercises flashsale and the baseline servers for profile-guided optimization.
    Train(pgo_training::Options),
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
        Scenario::Attempts(options) => refusal_cpu_time::run(options, binary).print(&options.common.http.run),
        Scenario::Holds(options) => {
            granted_reservations::run(options, binary).print(&options.common.http.run)
        }
        Scenario::Jwt(options) => jwt::run(options, binary).print(&options.common.http.run),
        Scenario::Batch(options) => batch_reservations::run(options, binary).print(&options.common.http.run),
        Scenario::Production(options) => {
            production_overhead::run(options, binary).print(&options.common.http.run)
        }
        Scenario::Connections(options) => overload::connections::run(options, binary).print(&options.run),
        Scenario::Overload(options) => overload::run(options, binary).print(&options.run),
        Scenario::Restart(options) => restart::run(options, binary).print(&options.run),
        Scenario::ScaleOut(scenario) => scale_out::run(scenario, binary),
        Scenario::Table(options) => return summary_table::run(options),
        Scenario::Train(options) => pgo_training::run(options, binary),
        Scenario::Serve(options) => baselines::serve(options),
    }
    ExitCode::SUCCESS
}
