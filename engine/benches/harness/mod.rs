//! Shared benchmark code: options, timing, a shard fixture and output.
//!
//! Criterion is not used, because it repeats one closure from the same state. These benchmarks measure a
//! shard whose state changes with every batch of commands. Each benchmark is its own program and reports the
//! median of five rounds. All use the server's allocator, except the `footprint` benchmark, which counts
//! allocations.

#![allow(dead_code, unused_imports, reason = "each benchmark uses only part of the harness")]

pub(crate) mod access;
pub(crate) mod fixture;
mod report;
mod timing;

pub(crate) use fixture::{BuyerMix, DAY, SHARD_ID, ShardFixture};
pub(crate) use report::{Options, Reporter};
pub(crate) use timing::Timing;

/// The number of repetitions of each measurement.
pub(crate) const ROUND_COUNT: usize = 5;
/// The default number of commands per batch.
pub(crate) const BATCH_SIZE: u64 = 1_000;

/// Returns the resident set size of this process in bytes.
pub(crate) fn resident_bytes() -> f64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = statm.split(' ').nth(1).and_then(|pages| pages.parse::<f64>().ok());
    pages.unwrap_or(0.0) * 4_096.0
}
