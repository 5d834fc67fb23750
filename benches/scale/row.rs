//! Prints the results as a table or as JSON.

use clap::ValueEnum;
use serde_json::{Value, json};

use crate::dimension::Dimension;

/// The measurements for one size of one dimension.
pub(crate) struct Row {
    pub(crate) dimension: Dimension,
    pub(crate) size: usize,
    pub(crate) rounds: Vec<Round>,
}

/// The results of one round: responses per second, latencies in milliseconds, and node CPU microseconds per
/// response.
pub(crate) struct Round {
    pub(crate) rate: f64,
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    pub(crate) cpu: f64,
}

impl Row {
    fn name(&self) -> String {
        self.dimension.to_possible_value().unwrap().get_name().to_owned()
    }

    /// Returns the minimum, median and maximum of `metric`.
    fn min_median_max(&self, metric: impl Fn(&Round) -> f64) -> [f64; 3] {
        harness::min_median_max(&self.rounds, metric)
    }

    fn to_json(&self) -> Value {
        json!({
            "grows": self.name(),
            "size": self.size,
            "answers_per_second": self.min_median_max(|round| round.rate),
            "p50_ms": self.min_median_max(|round| round.p50),
            "p99_ms": self.min_median_max(|round| round.p99),
            "cpu_us": self.min_median_max(|round| round.cpu),
        })
    }
}

pub(crate) fn print(rows: &[Row], as_json: bool) {
    if as_json {
        let rows: Vec<Value> = rows.iter().map(Row::to_json).collect();
        return println!("{}", json!({ "scale": rows }));
    }
    println!(
        "{:<12} {:>10} {:>10} {:>20} {:>8} {:>8} {:>8}",
        "dimension", "size", "ops/s", "(min to max)", "p50 ms", "p99 ms", "CPU µs"
    );
    for row in rows {
        let [min, rate, max] = row.min_median_max(|round| round.rate);
        println!(
            "{:<12} {:>10} {rate:>10.0} {:>20} {:>8.1} {:>8.1} {:>8.2}",
            row.name(),
            row.size,
            format!("{min:.0} to {max:.0}"),
            row.min_median_max(|round| round.p50)[1],
            row.min_median_max(|round| round.p99)[1],
            row.min_median_max(|round| round.cpu)[1],
        );
    }
}
