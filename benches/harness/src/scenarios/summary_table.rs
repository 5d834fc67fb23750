//! Runs benchmark scenarios and prints their results as one Markdown table.
//!
//! Each scenario runs in its own process, so that a failing scenario does not lose the results of the others.

use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use clap::Args;
use clap::builder::PossibleValuesParser;
use serde::Deserialize;
use serde_json::json;

use crate::report::RatioRow;

/// The scenarios and their arguments. With these arguments, a full run takes about eight minutes on two
/// cores, plus the time that the `restart` scenario needs to fill its clusters with orders.
const SCENARIOS: [(&str, &str); 7] = [
    ("attempts", "--rounds 21 --seconds 0.5"),
    ("holds", "--rounds 11 --seconds 1 --no-postgres"),
    ("connections", "--rounds 3 --seconds 3"),
    ("batch", ""),
    ("restart", "--rounds 1"),
    ("overload", "--rounds 1"),
    ("production", ""),
];

#[derive(Args)]
pub(crate) struct Options {
    /// The scenarios whose rows to measure [default: all].
    #[arg(value_parser = PossibleValuesParser::new(SCENARIOS.map(|(name, _)| name)))]
    scenarios: Vec<String>,
    /// Path to another flashsale binary, which the restart scenario compares with.
    #[arg(long, value_name = "PATH")]
    against: Option<PathBuf>,
    /// Run one short round of each scenario as a smoke test.
    #[arg(long)]
    quick: bool,
    /// Print the rows as one JSON object.
    #[arg(long)]
    json: bool,
}

/// The part of a scenario's JSON output that the table uses.
#[derive(Deserialize)]
struct ScenarioOutput {
    rows: Vec<RatioRow>,
    /// The baselines that could not be started.
    #[serde(default)]
    missing: Vec<String>,
}

/// Prints the table. Returns a failure if a scenario fails or one of its baselines cannot be started.
pub(crate) fn run(options: &Options) -> ExitCode {
    let is_selected = |name: &str| {
        options.scenarios.is_empty() || options.scenarios.iter().any(|selected| selected == name)
    };
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for (name, arguments) in SCENARIOS.into_iter().filter(|(name, _)| is_selected(name)) {
        if name == "restart" && options.against.is_none() && !options.quick {
            eprintln!("restart: skipped; pass another binary with --against");
            continue;
        }
        let started_at = Instant::now();
        match run_scenario(name, arguments, options) {
            Ok(output) => {
                rows.extend(output.rows);
                failures.extend(output.missing.iter().map(|baseline| format!("{name}: install {baseline}")));
            }
            Err(reason) => failures.push(format!("{name}: {reason}")),
        }
        eprintln!("{name}: took {} s", started_at.elapsed().as_secs());
    }
    if options.json {
        println!("{}", json!({ "rows": rows, "failures": failures }));
    } else {
        println!("{}", format_markdown(&rows));
    }
    failures.iter().for_each(|failure| eprintln!("the table is incomplete: {failure}"));
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn run_scenario(name: &str, arguments: &str, options: &Options) -> Result<ScenarioOutput, String> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args([name, "--json"])
        .args(arguments.split_whitespace())
        .args(options.quick.then_some("--quick"));
    if let ("restart", Some(path)) = (name, &options.against) {
        command.arg("--against").arg(path);
    }
    let output = command.stderr(Stdio::inherit()).output().unwrap();
    if !output.status.success() {
        return Err(format!("failed with {}", output.status));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| format!("invalid output: {error}"))
}

pub(crate) fn format_markdown(rows: &[RatioRow]) -> String {
    let mut table = "| Measurement | Medians | Ratio (range) |\n|---|---|---|".to_owned();
    for RatioRow { measurement, figures, ratio: [min, median, max] } in rows {
        let range = if min < max { format!(" ({min:.2} to {max:.2})") } else { String::new() };
        table += &format!("\n| {measurement} | {figures} | {median:.2}{range} |");
    }
    table
}
