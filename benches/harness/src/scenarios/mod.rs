//! The subcommands of `compare`.

mod batch_reservations;
mod builds;
mod cloud;
mod fair_access;
mod gate;
mod granted_reservations;
mod growth;
mod history;
mod instructions;
mod kept_connections;
mod overload;
mod pgo_training;
mod production_overhead;
mod refusal_cpu_time;
mod restart;
mod scale_out;
mod summary_table;
mod wakeups;

use std::path::Path;
use std::process::ExitCode;

use clap::Subcommand;

use crate::baselines;
use crate::load::current_thread_runtime;
use crate::nodes::RUNTIME;

#[derive(Subcommand)]
pub(crate) enum Scenario {
    /// Compares the cost of refusing requests for a sold-out product with a bare axum server.
    Attempts(refusal_cpu_time::Options),
    /// Compares the cost of granting reservations with axum servers that use Redis, Valkey or PostgreSQL.
    Holds(granted_reservations::Options),
    /// Compares the batch reservation endpoint with the non-batch endpoint, Redis and Valkey.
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
    /// Measures the latency of holds while a node rejoins a cluster with many unarchived orders.
    Rejoin(restart::rejoin::Options),
    /// Compares single holds with Redis and Valkey, with syncs of 2 ms and a round trip of 1 ms between nodes.
    Cloud(cloud::Options),
    /// Compares the CPU time of two binaries per refusal and per hold, among a million buyers.
    Builds(builds::Options),
    /// Counts one node's instructions per refusal and per hold, singly and in batches. Needs valgrind.
    Instructions(instructions::Options),
    /// Counts how often a node's main thread wakes its HTTP thread, per refusal.
    Wakeups(wakeups::Options),
    /// Measures the CPU time to join and to poll a queue, and the memory per waiting buyer.
    Queue(fair_access::cpu::Options),
    /// Measures the memory of idle HTTP/2 connections, and the CPU time of a poll on one.
    Kept(kept_connections::Options),
    /// Measures the latency of holds while their shard stores images, shuffles a queue, decides a draw or restocks.
    Stall(fair_access::stall::Options),
    /// Measures how past orders affect a node's memory, restart time and order lists.
    History(history::Options),
    /// Times commands and lists in a shop of a usual size, and in one of ten times that.
    Growth(growth::Options),
    /// Counts the log entries per active visitor of a gate.
    Gate(gate::Options),
    #[command(flatten)]
    ScaleOut(scale_out::Scenario),
    /// Runs the scenarios from `attempts` to `restart` and prints their ratios as one Markdown table.
    Table(summary_table::Options),
    /// Exercises flashsale and the baseline servers for profile-guided optimization.
    Train(pgo_training::Options),
    #[command(hide = true)]
    Serve(baselines::ServeOptions),
}

pub(crate) fn run(scenario: &Scenario, binary: &Path) -> ExitCode {
    match scenario {
        Scenario::Attempts(options) => refusal_cpu_time::run(options, binary).print(&options.common.http.run),
        Scenario::Holds(options) => {
            granted_reservations::run(options, binary).print(&options.common.http.run)
        }
        Scenario::Batch(options) => batch_reservations::run(options, binary).print(&options.common.http.run),
        Scenario::Production(options) => {
            production_overhead::run(options, binary).print(&options.common.http.run)
        }
        Scenario::Connections(options) => overload::connections::run(options, binary).print(&options.run),
        Scenario::Overload(options) => overload::run(options, binary).print(&options.run),
        Scenario::Restart(options) => restart::run(options, binary).print(&options.run),
        Scenario::Rejoin(options) => restart::rejoin::run(options, binary).print(&options.run),
        Scenario::Cloud(options) => return cloud::run(options, binary),
        Scenario::Builds(options) => builds::run(options, binary).print(&options.common.http.run),
        Scenario::Instructions(options) => return instructions::run(options, binary),
        Scenario::Wakeups(options) => return wakeups::run(options, binary),
        Scenario::Queue(options) => current_thread_runtime().block_on(fair_access::cpu::run(options, binary)),
        Scenario::Kept(options) => current_thread_runtime().block_on(kept_connections::run(options, binary)),
        Scenario::Stall(options) => {
            current_thread_runtime().block_on(fair_access::stall::run(options, binary))
        }
        Scenario::History(options) => current_thread_runtime().block_on(history::run(options, binary)),
        Scenario::Growth(options) => RUNTIME.block_on(growth::run(options, binary)).print(&options.run),
        Scenario::Gate(options) => gate::run(options, binary),
        Scenario::ScaleOut(scenario) => scale_out::run(scenario, binary),
        Scenario::Table(options) => return summary_table::run(options),
        Scenario::Train(options) => pgo_training::run(options, binary),
        Scenario::Serve(options) => baselines::serve(options),
    }
    ExitCode::SUCCESS
}
