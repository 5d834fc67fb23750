//! Measures how performance scales with the number of live holds, products, shards and connections, one at a
//! time.
//!
//! Sixteen callers send holds to the leaders over the peer protocol in chunks of 100 and cancel them
//! immediately. Throughput and CPU time cover the hold and its cancellation together, and cancelled
//! reservations stay in the state as usual. The connections dimension instead uses HTTP clients whose
//! attempts are all refused. Each size gets a new three-node cluster, which shares this machine with the
//! client.
//!
//! Run with `cargo bench --bench scale`. After `--`, `--quick` runs a smoke test with the smallest sizes,
//! `--json` prints one JSON object and `--only holds` selects one dimension.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "benchmarks print results and panic on errors"
)]

mod dimension;
mod row;

use clap::{Parser, ValueEnum};
use dimension::Dimension;
use harness::RunOptions;
use row::Row;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    pace: RunOptions,
    /// Measure only this dimension.
    #[arg(long, value_enum)]
    only: Option<Dimension>,
}

fn main() {
    let options = Options::parse();
    let mut rows = Vec::new();
    let dimensions = Dimension::value_variants().iter().copied();
    for dimension in dimensions.filter(|dimension| options.only.is_none_or(|only| only == *dimension)) {
        let sizes = dimension.sizes();
        let sizes = if options.pace.is_quick() { &sizes[..1] } else { sizes };
        rows.extend(sizes.iter().map(|&size| Row {
            dimension,
            size,
            rounds: dimension.measure(size, &options.pace),
        }));
    }
    row::print(&rows, options.pace.json);
}
