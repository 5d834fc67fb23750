//! What becomes of speed as everything grows: live holds, products, shards and connections, each by itself.
//!
//! Holds are handed to leaders as nodes do it, by sixteen callers in chunks of a hundred, and given back at once: what is told is of
//! both together. What was given back stays on record, as ever. Connections are those of clients over
//! HTTP who are all refused. Each size has a cluster of its own, of three nodes; all are on this machine, and so is the client.
//!
//! `cargo bench --bench scale`. `-- --quick` sees that it runs, with the least of each only, `--json` prints one object, and
//! `--only holds` leaves the others out.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    missing_docs,
    reason = "a bench prints, and ends where it cannot go on"
)]

mod dimension;
mod row;

use clap::{Parser, ValueEnum};

use dimension::Dimension;
use harness::Pace;
use row::Row;

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    pace: Pace,
    /// Only this.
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
