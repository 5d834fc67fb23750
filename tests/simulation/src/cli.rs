//! The command-line interface of the cluster simulation.

use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use engine::injected_bugs;

use crate::parallel_seeds::{self, CampaignArgs, RunOptions};
use crate::simulation::{self, RunReport};
use crate::{entropy, watchdog};

/// Simulates a flashsale cluster under virtual time, with faults derived from a seed. Runs the real engine,
/// shard actors, Raft, log, snapshots, peer protocol and router on simulated disks and a simulated network.
/// Invariants are checked during each run and over its full history.
#[derive(Parser)]
#[command(name = "simulation", version)]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Subcommand)]
enum CliCommand {
    /// Run many seeds in parallel and print a summary. Exits with status 1 if any run violates an invariant,
    /// or if a situation that the runs must cover occurred too rarely.
    Run(CampaignArgs),
    /// Run one seed. The same seed and build always produce the same run.
    Replay(ReplayArgs),
}

#[derive(Args)]
struct ReplayArgs {
    /// Seed to run
    seed: u64,
    #[command(flatten)]
    options: RunOptions,
    /// Print the timeline of events to stderr during the run
    #[arg(long)]
    story: bool,
    /// Print node logs to stderr, filtered as with RUST_LOG: for example `info` or `raft=debug,openraft=info`
    #[arg(long)]
    log: Option<String>,
}

/// Stack size of the simulation thread, the same as a main thread's.
const STACK_BYTES: usize = 8 << 20;

pub(crate) fn run() -> ExitCode {
    match Cli::parse().command {
        CliCommand::Run(args) => parallel_seeds::run(&args),
        CliCommand::Replay(args) => replay(&args),
    }
}

fn replay(args: &ReplayArgs) -> ExitCode {
    watchdog::install_panic_hook();
    args.options.bug.into_iter().for_each(injected_bugs::inject);
    if let Some(filter) = &args.log {
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).without_time().init();
    }
    let report = simulate(args.seed, &args.options, args.story);
    if args.options.json {
        println!("{}", serde_json::to_string(&report).expect("the report is serializable"));
    } else {
        print_report(&report, args.story);
    }
    ExitCode::from(u8::from(!report.violations.is_empty()))
}

/// Runs the simulation for `seed` in a new thread.
///
/// A new thread keeps the run reproducible. A hash map's random keys depend on how many maps its thread has
/// already created. On the main thread, that number depends on argument parsing and log setup.
fn simulate(seed: u64, &RunOptions { nodes, focus, .. }: &RunOptions, is_verbose: bool) -> RunReport {
    entropy::init(seed);
    let run = move || simulation::run(seed, nodes, focus, is_verbose);
    let thread = std::thread::Builder::new().name("world".to_owned()).stack_size(STACK_BYTES).spawn(run);
    let report = thread.expect("failed to spawn the simulation thread").join();
    report.expect("the simulation thread panicked outside a task")
}

fn print_report(report: &RunReport, is_timeline_printed: bool) {
    if !is_timeline_printed {
        report.timeline_tail.iter().for_each(|line| println!("{line}"));
    }
    println!("seed {}: {} ms, trace {:016x}", report.seed, report.duration_ms, report.timeline_hash);
    report.counts.iter().for_each(|(kind, count)| println!("  {count:>8}  {kind}"));
    report.violations.iter().for_each(|violation| println!("VIOLATION {violation}"));
}
