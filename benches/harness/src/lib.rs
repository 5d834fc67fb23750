//! What the benches of whole servers have in common: servers in processes of their own, measured in turns under the same load.
#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "benches print, and end where they cannot go on; the fields of what they measure say by their names what they are"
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

/// The least, the median and the most of a figure over all rounds.
pub fn spread<R>(rounds: &[R], figure: impl Fn(&R) -> f64) -> [f64; 3] {
    let mut figures: Vec<f64> = rounds.iter().map(figure).collect();
    figures.sort_by(f64::total_cmp);
    [figures[0], figures[figures.len() / 2], figures[figures.len() - 1]]
}

/// How a figure compares to that of `others`: the least, the median and the most of what each round says, since the machine's speed changes with time.
pub fn ratio<R>(rounds: &[R], others: &[R], figure: impl Fn(&R) -> f64) -> [f64; 3] {
    let pairs: Vec<_> = rounds.iter().zip(others).collect();
    spread(&pairs, |(own, others)| figure(own) / figure(others))
}

/// Measures all in turns, and prints what came of it, beside those that are named. `missing` could not take part.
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
        // Back and forth, so that what one leaves to be done does not always fall on the same other.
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
