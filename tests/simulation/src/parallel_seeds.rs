//! Runs a campaign: the simulation for many seeds in parallel, each seed in its own process.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::Instant;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use engine::injected_bugs::Bug;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;

use crate::invariant_checks::counters_below_minimum;
use crate::simulation::{RunFocus, RunReport};

/// Number of seeds between progress lines when there is no terminal for a progress bar.
const SEEDS_PER_PROGRESS_LINE: u64 = 500;
const DEFAULT_NODE_COUNT: u64 = 3;

/// Arguments of the `run` subcommand.
#[derive(Args)]
pub(crate) struct CampaignArgs {
    /// Number of seeds
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Number of parallel runs; defaults to the number of cores
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop after the first run with a violation
    #[arg(long)]
    until_found: bool,
    #[command(flatten)]
    options: RunOptions,
}

/// Options of the `run` and `replay` subcommands. `run` passes them on to the `replay` process of each seed.
#[derive(Args)]
pub(crate) struct RunOptions {
    /// Number of nodes that hold each shard at the start: 1, 3, 5 or 7
    #[arg(long, default_value_t = DEFAULT_NODE_COUNT, value_parser = parse_node_count)]
    pub(crate) nodes: u64,
    /// Use this kind of run for every seed, instead of the kind that the seed selects
    #[arg(long)]
    pub(crate) focus: Option<RunFocus>,
    /// Inject a bug that the checks should detect
    #[arg(long, value_parser = bug_parser())]
    pub(crate) bug: Option<Bug>,
    /// Print the result as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

fn parse_node_count(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|nodes| [1, 3, 5, 7].contains(nodes)).ok_or("expected 1, 3, 5 or 7 replicas")
}

// Do not `join` the array of names here. LLVM 22 unrolls the sum of their lengths and then takes exponential time to
// optimize it, so a release build would not finish.
fn bug_parser() -> impl TypedValueParser<Value = Bug> {
    PossibleValuesParser::new(Bug::ALL.map(Bug::name))
        .map(|name| Bug::from_name(&name).expect("clap accepts only the listed names"))
}

#[derive(Debug, Default, Serialize)]
struct CampaignSummary {
    seeds: u64,
    /// Total virtual time of all runs.
    simulated_seconds: u64,
    /// Real time that the campaign took.
    seconds: u64,
    counts: BTreeMap<String, u64>,
    /// The first invariant violation of each failing seed.
    violations: BTreeMap<u64, String>,
    /// Names of the entries in `counts` that are below their required minimum. The runs exercised those
    /// situations too rarely.
    missing: Vec<&'static str>,
}

/// Runs the seeds and prints a summary.
pub(crate) fn run(args: &CampaignArgs) -> ExitCode {
    let started_at = Instant::now();
    let job_count = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let (next_seed, end_seed) = (AtomicU64::new(args.from), args.from.saturating_add(args.seeds));
    let bar = ProgressBar::new(args.seeds);
    bar.set_style(
        ProgressStyle::with_template("{pos}/{len} seeds, {eta} left {msg}")
            .expect("the progress template is valid"),
    );
    let mut summary = CampaignSummary::default();
    std::thread::scope(|scope| {
        let (sender, receiver) = channel();
        for _ in 0..job_count {
            let (sender, next_seed) = (sender.clone(), &next_seed);
            scope.spawn(move || {
                loop {
                    let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                    if seed >= end_seed || sender.send((seed, run_seed(&args.options, seed))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for (seed, result) in receiver {
            bar.inc(1);
            if let Some(violation) = summary.record(seed, result) {
                let replay_args = replay_arguments(&args.options, seed).join(" ");
                let command =
                    format!("cargo run --profile simulation -p simulation -- {replay_args} --story");
                bar.suspend(|| eprintln!("seed {seed}: {violation}\n    reproduce: {command}"));
            }
            if bar.is_hidden() && summary.seeds.is_multiple_of(SEEDS_PER_PROGRESS_LINE) {
                eprintln!("{} of {} seeds", summary.seeds, args.seeds);
            }
            if args.until_found && !summary.violations.is_empty() {
                next_seed.store(end_seed, Ordering::Relaxed);
            }
        }
    });
    bar.finish_and_clear();
    summary.seconds = started_at.elapsed().as_secs();
    if matches!(args.options, RunOptions { nodes: DEFAULT_NODE_COUNT, focus: None, bug: None, .. }) {
        summary.missing = counters_below_minimum(&summary.counts, summary.seeds);
    }
    print_summary(&summary, args.options.json);
    ExitCode::from(u8::from(!summary.violations.is_empty() || !summary.missing.is_empty()))
}

fn replay_arguments(options: &RunOptions, seed: u64) -> Vec<String> {
    let mut arguments = vec!["replay".to_owned(), seed.to_string(), format!("--nodes={}", options.nodes)];
    let focus = options.focus.and_then(|focus| focus.to_possible_value());
    arguments.extend(focus.map(|focus| format!("--focus={}", focus.get_name())));
    arguments.extend(options.bug.map(|bug| format!("--bug={}", bug.name())));
    arguments
}

/// Runs one seed in a child process. Returns the run's report, or the reason why the process printed none.
fn run_seed(options: &RunOptions, seed: u64) -> Result<RunReport, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let output = Command::new(program).args(replay_arguments(options, seed)).arg("--json").output();
    let output = output.map_err(|error| error.to_string())?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        format!("run ended without a report ({}): {}", output.status, stderr.trim())
    })
}

impl CampaignSummary {
    /// Adds the result of a run and returns its first violation, if any.
    fn record(&mut self, seed: u64, result: Result<RunReport, String>) -> Option<&str> {
        self.seeds += 1;
        let violation = match result {
            Ok(report) => {
                self.simulated_seconds += report.duration_ms / 1_000;
                for (kind, count) in report.counts {
                    *self.counts.entry(kind).or_default() += count;
                }
                report.violations.into_iter().next()?
            }
            Err(reason) => reason,
        };
        Some(self.violations.entry(seed).or_insert(violation))
    }
}

fn print_summary(summary: &CampaignSummary, json: bool) {
    if json {
        println!("{}", serde_json::to_string(summary).expect("the summary is serializable"));
        return;
    }
    println!("{} seeds, {} s simulated in {} s", summary.seeds, summary.simulated_seconds, summary.seconds);
    summary.counts.iter().for_each(|(kind, count)| println!("  {count:>10}  {kind}"));
    for (seed, violation) in &summary.violations {
        println!("VIOLATION seed {seed}: {violation}");
    }
    summary.missing.iter().for_each(|kind| println!("TOO RARE: {kind}"));
    println!("{} of {} seeds had a violation", summary.violations.len(), summary.seeds);
}
