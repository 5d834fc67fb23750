//! The `flashsale` binary: server, local cluster, demo, load generator and admin CLI.
//!
//! This is the only package that depends on all the other crates and connects them.

mod admin_client;
mod backup;
mod certs;
mod command;
mod config;
mod demo;
mod draw_verify;
mod error;
mod loadgen;
mod logging;
mod man_and_completions;
mod outbound_http;
mod output;
mod payment_simulator;
mod product_input;
mod rehearse;
mod serve;
mod signals;
mod tls;
mod up;

use std::process::ExitCode;

/// Replaces the system allocator, which stalls the process after large bursts of allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let command = match command::parse() {
        Ok(command) => command,
        Err(code) => return code,
    };
    match command.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::print_error(&error);
            error.exit_code()
        }
    }
}
