//! Harness for end-to-end benchmarks. Runs servers as child processes and measures them in alternating rounds
//! under the same load.
#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "benchmarks print results and panic on errors; result fields are self-explanatory"
)]

mod contestant;
mod counters;
mod disk;
mod insider;
mod load;
mod options;
mod products;
mod profile;
mod report;
mod server;
pub mod spent;
mod stage;

pub use contestant::Contestant;
pub use counters::counters;
pub use disk::sync_micros;
pub use insider::{Held, Insider, Then};
pub use load::{Clients, Load, PLENTY, answer_bytes};
pub use options::{Against, Detail, Options, Pace};
pub use products::{id_on, put_on_sale};
pub use profile::Profile;
pub use server::{Server, Store, measured};

/// Returns the minimum, median and maximum of `metric` over all rounds.
pub fn spread<R>(rounds: &[R], figure: impl Fn(&R) -> f64) -> [f64; 3] {
    let mut figures: Vec<f64> = rounds.iter().map(figure).collect();
    figures.sort_by(f64::total_cmp);
    [figures[0], figures[figures.len() / 2], figures[figures.len() - 1]]
}

/// Returns the minimum, median and maximum ratio of `metric` to its value in `baseline`.
///
/// Ratios are taken round by round because the machine's speed drifts.
pub fn ratio<R>(rounds: &[R], others: &[R], figure: impl Fn(&R) -> f64) -> [f64; 3] {
    let pairs: Vec<_> = rounds.iter().zip(others).collect();
    spread(&pairs, |(own, others)| figure(own) / figure(others))
}

/// Measures all targets in alternating rounds and prints the results, with ratios to the targets named in
/// `baselines`. `missing` names the targets that could not be started.
pub fn run(
    bench: &str,
    mut contestants: Vec<Contestant>,
    beside: &[&str],
    missing: &[&str],
    options: &Options,
    detail: &Detail,
) {
    let sync_micros = sync_micros();
    for _ in 0..options.pace.rounds() {
        contestants.iter_mut().for_each(|contestant| contestant.measure(options));
        // Alternate the order, so that one target's leftover work does not always slow down the same other
        // target.
        contestants.reverse();
    }
    if options.pace.rounds() % 2 == 1 {
        contestants.reverse();
    }
    if let Some(time) = detail.sampling() {
        contestants.iter_mut().for_each(|contestant| contestant.sample(options, time));
    }
    report::print(bench, &contestants, beside, missing, sync_micros, options.pace.json);
}
