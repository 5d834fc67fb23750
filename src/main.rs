//! The `flashsale` binary: server, local cluster, demo, load generator and admin CLI.
//!
//! It only parses and dispatches. The work is in the crates beside this file, which compile in parallel.

mod command;
mod error;
mod grouped_help;
mod man_and_completions;

use std::process::ExitCode;

/// Replaces the system allocator, which stalls the process after large bursts of allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Not a subcommand, because completion scripts would offer even a hidden one.
    if std::env::args_os().nth(1).is_some_and(|arg| arg == serve::import_process::ARGUMENT) {
        return serve::import_process::run();
    }
    let command = match command::parse() {
        Ok(command) => command,
        Err(code) => return code,
    };

    let code = match command.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            serve::logging::print_line(&cli::output::error_line(&error));
            error.exit_code()
        }
    };
    serve::logging::flush();
    code
}
