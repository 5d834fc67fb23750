//! Runs many seeds in parallel, each in its own process.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;

use crate::cli::CampaignArgs;
use crate::world::RunReport;

/// Number of seeds between progress lines when there is no terminal for a progress bar.
const PROGRESS_EVERY: u64 = 500;

/// The aggregated results of a campaign.
#[derive(Debug, Default, Serialize)]
struct CampaignSummary {
    seeds: u64,
    /// Total virtual time of all runs.
    simulated_seconds: u64,
    /// Real time that the campaign took.
    seconds: u64,
    counts: BTreeMap<String, u64>,
    /// The first violation of each failing seed.
    violations: BTreeMap<u64, String>,
}

/// A run that did not produce a report.
struct FailedRun {
    seed: u64,
    reason: String,
}

/// Runs the seeds and prints a summary.
pub(crate) fn run(args: &CampaignArgs) -> ExitCode {
    let started_at = Instant::now();
    let jobs = args.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let (next_seed, end_seed) = (AtomicU64::new(args.from), args.from.saturating_add(args.seeds));
    let bar = ProgressBar::new(args.seeds);
    bar.set_style(
        ProgressStyle::with_template("{pos}/{len} seeds, {eta} left {msg}")
            .expect("the progress template is valid"),
    );
    let mut summary = CampaignSummary::default();
    std::thread::scope(|scope| {
        let (sender, receiver) = channel();
        for _ in 0..jobs {
            let (sender, next_seed) = (sender.clone(), &next_seed);
            scope.spawn(move || run_worker(args, next_seed, end_seed, &sender));
        }
        drop(sender);
        for result in receiver {
            bar.inc(1);
            record_result(args, &mut summary, result, &bar);
            if bar.is_hidden() && summary.seeds.is_multiple_of(PROGRESS_EVERY) {
                eprintln!("{} of {} seeds", summary.seeds, args.seeds);
            }
            if args.until_found && !summary.violations.is_empty() {
                next_seed.store(end_seed, Ordering::Relaxed);
            }
        }
    });
    bar.finish_and_clear();
    summary.seconds = started_at.elapsed().as_secs();
    print_summary(&summary, args.json);
    ExitCode::from(u8::from(!summary.violations.is_empty()))
}

fn run_worker(
    args: &CampaignArgs,
    next_seed: &AtomicU64,
    end_seed: u64,
    sender: &Sender<Result<RunReport, FailedRun>>,
) {
    loop {
        let seed = next_seed.fetch_add(1, Ordering::Relaxed);
        if seed >= end_seed || sender.send(run_seed(args, seed)).is_err() {
            return;
        }
    }
}

fn run_seed(args: &CampaignArgs, seed: u64) -> Result<RunReport, FailedRun> {
    let failed = |reason: String| FailedRun { seed, reason };
    let program = std::env::current_exe().map_err(|error| failed(error.to_string()))?;
    let bug = args.bug.map(|bug| ["--bug", bug.name()]);
    let mut command = Command::new(program);
    command
        .args(["replay", &seed.to_string(), "--nodes", &args.nodes.to_string(), "--json"])
        .args(bug.into_iter().flatten());
    let output = command.output().map_err(|error| failed(error.to_string()))?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        failed(format!("run ended without a report ({}): {}", output.status, stderr.trim()))
    })
}

fn record_result(
    args: &CampaignArgs,
    summary: &mut CampaignSummary,
    result: Result<RunReport, FailedRun>,
    bar: &ProgressBar,
) {
    summary.seeds += 1;
    let (seed, violation) = match result {
        Ok(report) => {
            summary.simulated_seconds += report.lasted / 1_000;
            for (kind, count) in report.counts {
                *summary.counts.entry(kind).or_default() += count;
            }
            (report.seed, report.violations.into_iter().next())
        }
        Err(FailedRun { seed, reason }) => (seed, Some(reason)),
    };
    if let Some(violation) = violation {
        let bug = args.bug.map(|bug| format!(" --bug {}", bug.name())).unwrap_or_default();
        let message = format!(
            "seed {seed}: {violation}\n    reproduce: cargo run --release -p simulation -- replay {seed} \
             --nodes {}{bug} --story",
            args.nodes
        );
        bar.suspend(|| eprintln!("{message}"));
        summary.violations.insert(seed, violation);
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
    println!("{} of {} seeds had a violation", summary.violations.len(), summary.seeds);
}
