//! Harness for end-to-end benchmarks. Runs servers as child processes and measures them in alternating rounds
//! under the same load.
#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "benchmarks print results and panic on errors; result fields are self-explanatory"
)]

mod counters;
pub mod cpu_time;
mod disk;
mod load;
mod options;
mod peer_client;
mod products;
mod profile;
mod report;
mod server;
mod stage;
mod target;

pub use counters::read_counters;
pub use disk::sync_micros;
pub use load::{HttpClients, IN_STOCK_PRODUCT, LoadResult, response_len};
pub use options::{CompareOptions, HttpOptions, ProfileOptions, RunOptions};
pub use peer_client::{AfterHold, HoldResult, PeerClient};
pub use products::{create_products, product_id_on_shard};
pub use profile::Profile;
pub use server::{Database, Server, binary_under_test};
pub use target::BenchTarget;

/// Returns the minimum, median and maximum of `metric` over all rounds.
pub fn min_median_max<R>(rounds: &[R], metric: impl Fn(&R) -> f64) -> [f64; 3] {
    let mut values: Vec<f64> = rounds.iter().map(metric).collect();
    values.sort_by(f64::total_cmp);
    [values[0], values[values.len() / 2], values[values.len() - 1]]
}

/// Returns the minimum, median and maximum ratio of `metric` to its value in `baseline`.
///
/// Ratios are taken round by round because the machine's speed drifts.
pub fn ratio<R>(rounds: &[R], baseline: &[R], metric: impl Fn(&R) -> f64) -> [f64; 3] {
    let pairs: Vec<_> = rounds.iter().zip(baseline).collect();
    min_median_max(&pairs, |(round, baseline)| metric(round) / metric(baseline))
}

/// Measures all targets in alternating rounds and prints the results, with ratios to the targets named in
/// `baselines`. `missing` names the targets that could not be started.
pub fn run(
    bench: &str,
    mut targets: Vec<BenchTarget>,
    baselines: &[&str],
    missing: &[&str],
    options: &HttpOptions,
    profiling: &ProfileOptions,
) {
    let sync_micros = sync_micros();
    for _ in 0..options.pace.rounds() {
        targets.iter_mut().for_each(|target| target.measure(options));
        // Alternate the order, so that one target's leftover work does not always slow down the same other
        // target.
        targets.reverse();
    }
    if options.pace.rounds() % 2 == 1 {
        targets.reverse();
    }
    if let Some(duration) = profiling.sample_duration() {
        targets.iter_mut().for_each(|target| target.record_profile(options, duration));
    }
    report::print(bench, &targets, baselines, missing, sync_micros, options.pace.json);
}
