//! Refusals per second with many connections to one node, below and above its default connection limit.

use std::path::Path;

use clap::Args;
use harness::{RunOptions, ratio};
use serde_json::json;

use super::crowd::{Rates, Shop};
use super::{RATES_HEADER, rates_cells, refusal_figures};
use crate::report::{Report, Row, thousands};

/// The numbers of connections to measure. The first is the baseline. The last is lowered to what the open
/// file limit allows.
const COUNTS: [usize; 3] = [14_000, 16_000, 22_000];
/// `--quick` divides [`COUNTS`] by this.
const QUICK_DIVISOR: usize = 50;
/// The connection limit with `--quick`: the default limit divided by [`QUICK_DIVISOR`].
const QUICK_LIMIT: usize = 400;

#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
}

pub(crate) fn run(options: &Options, binary: &Path) -> Report {
    let shop = Shop::start(binary, options.run.quick.then_some(QUICK_LIMIT), None);
    let mut counts = COUNTS.map(|count| if options.run.quick { count / QUICK_DIVISOR } else { count });
    counts[2] = counts[2].min(shop.clients_max);
    let mut rounds: [Vec<Rates>; 3] = Default::default();
    for round in 0..options.run.rounds() {
        // Alternating the order cancels a drift of the machine's speed.
        for index in if round % 2 == 0 { [0, 1, 2] } else { [2, 1, 0] } {
            let (rates, ()) = shop.run_crowd(counts[index], options.run.round_duration(), || ());
            eprintln!("{} connections: {:.0} refusals/s", counts[index], rates.refusals);
            rounds[index].push(rates);
        }
    }
    let [base, many, over, limit] =
        [counts[0], counts[1], counts[2], shop.connections_max].map(|count| thousands(count as f64));
    let mut text = format!("Connection limit: {limit}\n\n{RATES_HEADER}\n{}|\n", "|---".repeat(6));
    for (count, rates) in counts.iter().zip(&rounds) {
        text += &format!("{}\n", rates_cells(*count, rates, &rounds[0]));
    }
    let row = |measurement, rates: &[Rates], target| Row {
        measurement,
        figures: refusal_figures(rates, &rounds[0]),
        ratio: ratio(rates, &rounds[0], |rates| rates.refusals),
        target,
    };
    let rows = vec![
        row(
            format!("Refusals/s at {many} connections ÷ at {base}, default limits"),
            &rounds[1],
            "at least 0.9",
        ),
        row(format!("Refusals/s with {over} clients for {limit} connections ÷ with {base}"), &rounds[2], ""),
    ];
    Report { text, json: json!({ "limit": shop.connections_max, "clients": counts, "rounds": rounds }), rows }
}
