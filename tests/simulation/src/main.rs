//! Deterministic simulation of a whole cluster in one thread, with virtual time and faults derived from one
//! seed.

mod cli;
mod clients;
mod clock;
mod cluster_layout;
mod delay_queue;
mod entropy;
mod event_receiver;
mod fault_stats;
mod invariant_checks;
mod machine;
mod network;
mod parallel_seeds;
mod payment_provider;
mod randomness_beacon;
mod rng;
mod simulation;
mod stepped_runtime;
mod timeline;
mod watchdog;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::run()
}
