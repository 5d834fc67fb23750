//! Deterministic simulation of a whole cluster in one thread, with virtual time and faults derived from one
//! seed.

mod beacon;
mod campaign;
mod check;
mod cli;
mod clients;
mod clock;
mod delay_queue;
mod entropy;
mod fault_stats;
mod machine;
mod network;
mod provider;
mod receiver;
mod rng;
mod roster;
mod stepped_runtime;
mod timeline;
mod watchdog;
mod world;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::run()
}
