//! Benchmarks the state machine: `cargo bench -p engine --bench shard -- [NAME]... [--quick] [--json]`.
//!
//! Criterion is not used, because it repeats one closure from the same state, whereas a shard's state changes
//! with every batch.

mod access;
mod commands;
mod expiry;
mod fixture;
mod footprint;
mod growth;
mod lists;
mod refusal;
mod report;
mod reserve;
mod snapshot;
mod timing;

use std::process::{Command, ExitCode};

use fixture::{BuyerMix, DAY, SHARD_ID, ShardFixture};
use report::{Options, Reporter};
use timing::Timing;

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Benchmark = fn(&Reporter, Options);

const BENCHMARKS: [(&str, Benchmark); 9] = [
    ("access", access::run),
    ("commands", commands::run),
    ("expiry", expiry::run),
    ("footprint", footprint::run),
    ("growth", growth::run),
    ("lists", lists::run),
    ("refusal", refusal::run),
    ("reserve", reserve::run),
    ("snapshot", snapshot::run),
];
/// The number of repetitions of each measurement.
const ROUND_COUNT: usize = 5;
/// The default number of commands per batch.
const BATCH_SIZE: u64 = 1_000;

fn main() -> ExitCode {
    let (flags, names): (Vec<_>, Vec<_>) = std::env::args().skip(1).partition(|arg| arg.starts_with('-'));
    let all_names = BENCHMARKS.map(|(name, _)| name.to_owned());
    if let [name] = names.as_slice() {
        let Some((name, run)) = BENCHMARKS.into_iter().find(|(known, _)| known == name) else {
            eprintln!("unknown benchmark {name}; choose from {}", all_names.join(", "));
            return ExitCode::FAILURE;
        };
        let options = Options::from_args();
        run(&Reporter::new(name, options), options);
        return ExitCode::SUCCESS;
    }
    // A process for each, because memory that one benchmark frees would distort the next.
    let program = std::env::current_exe().expect("the program has a path");
    for name in if names.is_empty() { all_names.to_vec() } else { names } {
        if !Command::new(&program).arg(name).args(&flags).status().expect("the program starts").success() {
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

/// Returns the resident set size of this process in bytes.
fn resident_bytes() -> f64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = statm.split(' ').nth(1).and_then(|pages| pages.parse::<f64>().ok());
    pages.unwrap_or(0.0) * 4_096.0
}
