//! Measures how performance scales along four dimensions: the number of live holds, products, shards and
//! connections. Each run varies one dimension.
//!
//! Sixteen concurrent clients send reservation requests to the shard leaders, 100 per call, and cancel the
//! holds immediately. They use the node-to-node protocol instead of HTTP. Throughput and CPU time cover a
//! hold and its cancellation together. Shards keep the cancelled reservations, as in production. The
//! connections dimension is different: its clients use HTTP and request a sold-out product. Each size of a
//! dimension gets a new three-node cluster, which shares this machine with the clients.
//!
//! Run with `cargo bench --bench scale`. After `--`, `--quick` runs a smoke test with the smallest sizes,
//! `--json` prints one JSON object and `--only holds` selects one dimension.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod dimension;
#[path = "../shared/peer_client.rs"]
mod peer_client;
#[path = "../shared/product_id.rs"]
mod product_id;

use clap::{Parser, ValueEnum};
use dimension::{Dimension, RoundResult};
use harness::RunOptions;
use serde_json::{Value, json};

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    run: RunOptions,
    /// Measure only this dimension.
    #[arg(long, value_enum)]
    only: Option<Dimension>,
}

fn main() {
    let options = Options::parse();
    let mut measurements = Vec::new();
    let dimensions = Dimension::value_variants().iter().copied();
    for dimension in dimensions.filter(|dimension| options.only.is_none_or(|only| only == *dimension)) {
        let sizes = dimension.sizes();
        let sizes = if options.run.quick { &sizes[..1] } else { sizes };
        measurements.extend(sizes.iter().map(|&size| SizeMeasurement {
            dimension,
            size,
            rounds: dimension.measure(size, &options.run),
        }));
    }
    print_results(&measurements, options.run.json);
}

/// The measurements for one size of one dimension.
struct SizeMeasurement {
    dimension: Dimension,
    size: usize,
    rounds: Vec<RoundResult>,
}

impl SizeMeasurement {
    fn dimension_name(&self) -> String {
        self.dimension.to_possible_value().unwrap().get_name().to_owned()
    }

    fn min_median_max(&self, metric: impl Fn(&RoundResult) -> f64) -> [f64; 3] {
        harness::min_median_max(&self.rounds, metric)
    }

    fn to_json(&self) -> Value {
        json!({
            "grows": self.dimension_name(),
            "size": self.size,
            "answers_per_second": self.min_median_max(|round| round.responses_per_second),
            "p50_ms": self.min_median_max(|round| round.p50_ms),
            "p99_ms": self.min_median_max(|round| round.p99_ms),
            "cpu_us": self.min_median_max(|round| round.cpu_us_per_response),
        })
    }
}

fn print_results(measurements: &[SizeMeasurement], as_json: bool) {
    if as_json {
        let rows: Vec<Value> = measurements.iter().map(SizeMeasurement::to_json).collect();
        return println!("{}", json!({ "scale": rows }));
    }
    println!(
        "{:<12} {:>10} {:>10} {:>20} {:>8} {:>8} {:>8}",
        "dimension", "size", "ops/s", "(min to max)", "p50 ms", "p99 ms", "CPU µs"
    );
    for row in measurements {
        let [min, rate, max] = row.min_median_max(|round| round.responses_per_second);
        println!(
            "{:<12} {:>10} {rate:>10.0} {:>20} {:>8.1} {:>8.1} {:>8.2}",
            row.dimension_name(),
            row.size,
            format!("{min:.0} to {max:.0}"),
            row.min_median_max(|round| round.p50_ms)[1],
            row.min_median_max(|round| round.p99_ms)[1],
            row.min_median_max(|round| round.cpu_us_per_response)[1],
        );
    }
}
