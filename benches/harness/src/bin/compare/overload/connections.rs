//! Measures how many reservation requests per second one node refuses as sold out, with connection counts
//! below and above the node's default connection limit.

use std::path::Path;

use clap::Args;
use harness::{RunOptions, ratio_min_median_max};
use serde_json::json;

use super::load::{ClusterFixture, OutcomeRates};
use super::{RATES_HEADER, format_rate_cells, format_refusal_medians};
use crate::report::{RatioRow, Report, format_thousands};

/// The connection counts to measure. The first is the baseline. The last is reduced if it exceeds the
/// operating system's limit on open files.
const CONNECTION_COUNTS: [usize; 3] = [14_000, 16_000, 22_000];
/// `--quick` divides [`CONNECTION_COUNTS`] by this.
const QUICK_DIVISOR: usize = 50;
/// The connection limit with `--quick`: the default limit divided by [`QUICK_DIVISOR`].
const QUICK_CONNECTION_LIMIT: usize = 400;

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
}

pub(crate) fn run(options: &Options, binary: &Path) -> Report {
    let fixture = ClusterFixture::start(binary, options.run.quick.then_some(QUICK_CONNECTION_LIMIT), None);
    let mut counts =
        CONNECTION_COUNTS.map(|count| if options.run.quick { count / QUICK_DIVISOR } else { count });
    counts[2] = counts[2].min(fixture.clients_max);
    let mut rounds: [Vec<OutcomeRates>; 3] = Default::default();
    for round in 0..options.run.rounds() {
        // Reverse the order in every other round, so that a gradual change in machine speed cancels out.
        for index in if round % 2 == 0 { [0, 1, 2] } else { [2, 1, 0] } {
            let (rates, ()) = fixture.run_load(counts[index], options.run.round_duration(), || ());
            eprintln!("{} connections: {:.0} refusals/s", counts[index], rates.refusals);
            rounds[index].push(rates);
        }
    }
    let [base, below_limit, above_limit, limit] = [counts[0], counts[1], counts[2], fixture.connections_max]
        .map(|count| format_thousands(count as f64));
    let mut text = format!("Connection limit: {limit}\n\n{RATES_HEADER}\n{}|\n", "|---".repeat(6));
    for (count, rates) in counts.iter().zip(&rounds) {
        text += &format!("{}\n", format_rate_cells(*count, rates, &rounds[0]));
    }
    let row = |measurement, rates: &[OutcomeRates], target| RatioRow {
        measurement,
        figures: format_refusal_medians(rates, &rounds[0]),
        ratio: ratio_min_median_max(rates, &rounds[0], |rates| rates.refusals),
        target,
    };
    let rows = vec![
        row(
            format!("Refusals/s at {below_limit} connections ÷ at {base}, default limits"),
            &rounds[1],
            "at least 0.9",
        ),
        row(
            format!("Refusals/s with {above_limit} clients for {limit} connections ÷ with {base}"),
            &rounds[2],
            "",
        ),
    ];
    Report {
        text,
        json: json!({ "limit": fixture.connections_max, "clients": counts, "rounds": rounds }),
        rows,
    }
}
