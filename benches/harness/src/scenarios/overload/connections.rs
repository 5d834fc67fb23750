//! Measures how many reservation requests per second one node refuses as sold out, with connection counts
//! below and above the node's default connection limit.

use std::path::Path;

use clap::Args;
use serde_json::json;

use super::load::{ClusterFixture, OutcomeRates};
use super::{RATES_HEADER, format_rate_cells, format_refusal_medians};
use crate::measure::ratio_min_median_max;
use crate::options::RunOptions;
use crate::report::{RatioRow, ScenarioReport, format_thousands};

/// The connection counts to measure. The first is the baseline. The last is reduced if it exceeds the
/// operating system's limit on open files.
const CONNECTION_COUNTS: [usize; 3] = [14_000, 16_000, 22_000];
/// The command-line option `--quick` divides [`CONNECTION_COUNTS`] by this.
const QUICK_DIVISOR: usize = 50;
/// The connection limit with `--quick`: the default limit divided by [`QUICK_DIVISOR`].
const QUICK_CONNECTION_LIMIT: usize = 400;

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
}

pub(crate) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let fixture = ClusterFixture::start(binary, options.run.quick.then_some(QUICK_CONNECTION_LIMIT), None);
    let mut connection_counts =
        CONNECTION_COUNTS.map(|count| if options.run.quick { count / QUICK_DIVISOR } else { count });
    connection_counts[2] = connection_counts[2].min(fixture.clients_max);
    let mut rates_per_count: [Vec<OutcomeRates>; 3] = Default::default();
    for round in 0..options.run.round_count() {
        // Reverse the order in every other round, so that a gradual change in machine speed cancels out.
        for index in if round % 2 == 0 { [0, 1, 2] } else { [2, 1, 0] } {
            let (rates, ()) = fixture.run_load(connection_counts[index], options.run.round_duration(), || ());
            eprintln!("{} connections: {:.0} refusals/s", connection_counts[index], rates.refusals);
            rates_per_count[index].push(rates);
        }
    }
    let [baseline_count, below_limit, above_limit, limit] =
        [connection_counts[0], connection_counts[1], connection_counts[2], fixture.connections_max]
            .map(|count| format_thousands(count as f64));
    let mut text = format!("Connection limit: {limit}\n\n{RATES_HEADER}\n{}|\n", "|---".repeat(6));
    for (count, rates) in connection_counts.iter().zip(&rates_per_count) {
        text += &format!("{}\n", format_rate_cells(*count, rates, &rates_per_count[0]));
    }
    let ratio_row = |measurement, rates: &[OutcomeRates]| RatioRow {
        measurement,
        figures: format_refusal_medians(rates, &rates_per_count[0]),
        ratio: ratio_min_median_max(rates, &rates_per_count[0], |rates| rates.refusals),
    };
    let ratio_rows = vec![
        ratio_row(
            format!("Refusals/s at {below_limit} connections ÷ at {baseline_count}, default limits"),
            &rates_per_count[1],
        ),
        ratio_row(
            format!("Refusals/s with {above_limit} clients for {limit} connections ÷ with {baseline_count}"),
            &rates_per_count[2],
        ),
    ];
    ScenarioReport {
        text,
        json: json!({ "limit": fixture.connections_max, "clients": connection_counts, "rounds": rates_per_count }),
        ratio_rows,
    }
}
