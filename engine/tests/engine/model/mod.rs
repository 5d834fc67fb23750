//! Model-based test: compares the engine with a simple, independent reference model.
//!
//! Random command sequences run on the model (`reference`) and on two replicas of the engine. They use only a
//! few products, buyers and idempotency keys. The first replica applies one command at a time, and is
//! restored from its own snapshot at random points. After each command, the replica's outcome, response,
//! stock, query results, deadlines and events must match the model, and its state hash must survive a
//! snapshot round trip. The second replica applies the same commands in larger batches and must produce the
//! same outcomes, events and hash.
//!
//! A second, smaller test also archives orders and erases buyers' personal data. After each command, it
//! compares the archive, the sales statistics and the engine's self-audit too. It checks that the snapshot
//! contains a buyer's id only while the model still needs that id.
//!
//! A third test adds queues, waitlists and draws over scarce stock. It also compares every buyer's entries in
//! those lists, the events about the entries, and the lists' pending tasks for the leader.
//!
//! A fourth test restores the shard from a backup at random points of all these sequences, mostly with a pause
//! that the operator ends some steps later.
//!
//! Sale settings, withdrawals and sign-ins have small models of their own, in `sale`. Carts, quotas and access codes
//! share one in `carts`, and cancellations, corrections and the activity log one in `after_sale`. `whole_sales` covers the
//! creation of a sale and its limit, and `sale_schedules` what its products, queue and draw take from it. `together` mixes
//! these features, and checks invariants instead of a model.
//!
//! Runs are deterministic. `MODEL_SEED=7` runs one seed, `MODEL_CASES=10000` sets the number of seeds, and
//! both together run that many from the given seed. A failure prints its seed and a trace of the shrunk
//! sequence. `FLASHSALE_FULL=1` selects a full run, which uses many more seeds and must reach the situations
//! listed in `required_coverage.rs`.

mod access_compare;
mod access_steps;
mod accounts;
mod after_sale;
mod archiving;
pub(crate) mod carts;
mod clearances;
mod compare;
mod coverage;
mod draw_entrants;
mod exchanges;
mod fixtures;
mod gate_crowd;
mod gates;
mod late_payments;
mod marks;
mod past_refusals;
mod payment_provider_commands;
mod payment_syncs;
mod reference;
mod replicas;
mod required_coverage;
mod reservation_edits;
mod restocks;
mod runner;
mod sale;
mod sale_schedules;
mod step_generators;
mod step_resolution;
mod steps;
mod storefront;
mod together;
mod trace;
mod whole_sales;

use std::cell::RefCell;
use std::io::Write;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use coverage::Coverage;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};
use runner::{InitialState, LockstepRunner, TestCase};
use steps::TimePace;

use crate::fixtures::{case_count, env_number};

/// The number of command sequences that the main test runs in a full run and in a default run.
const FULL_RUN_CASE_COUNT: u64 = 4_600;
const DEFAULT_CASE_COUNT: u32 = 200;
const AVERAGE_STEPS_PER_CASE: usize = 200;
/// The minimum number of random commands in a full run.
const FULL_RUN_COMMANDS_MIN: u64 = 200_000;
/// The number of sequences that archive orders and erase buyers, in a full run and in a default run.
const FULL_RUN_ARCHIVE_CASE_COUNT: u64 = 800;
const DEFAULT_ARCHIVE_CASE_COUNT: u32 = 25;
/// The number of sequences with queues, waitlists and draws, in a full run and in a default run.
const FULL_RUN_ACCESS_CASE_COUNT: u64 = 280;
const DEFAULT_ACCESS_CASE_COUNT: u32 = 30;
/// The number of sequences with restores, in a full run and in a default run.
const FULL_RUN_RESTORE_CASE_COUNT: u64 = 500;
const DEFAULT_RESTORE_CASE_COUNT: u32 = 30;
/// Without optimization, the nested strategies overflow a thread's default stack.
const WORKER_STACK_BYTES: usize = 16 << 20;

#[test]
fn engine_matches_reference_model() {
    if let Some(coverage) = run_selected_seeds("model", sale_cases, DEFAULT_CASE_COUNT, FULL_RUN_CASE_COUNT) {
        assert!(
            coverage.command_count >= FULL_RUN_COMMANDS_MIN,
            "only {} commands were run",
            coverage.command_count
        );
        let missed = coverage.missed_situations();
        assert!(missed.is_empty(), "these situations were reached too rarely: {missed:#?}");
    }
}

#[test]
fn archive_and_erasure_match_reference_model() {
    if let Some(coverage) = run_selected_seeds(
        "history model",
        archive_cases,
        DEFAULT_ARCHIVE_CASE_COUNT,
        FULL_RUN_ARCHIVE_CASE_COUNT,
    ) {
        let missed = coverage.missed_in_archive_run();
        assert!(missed.is_empty(), "these situations were reached too rarely: {missed:#?}");
    }
}

#[test]
fn queues_waitlists_and_draws_match_reference_model() {
    if let Some(coverage) = run_selected_seeds(
        "access model",
        access_cases,
        DEFAULT_ACCESS_CASE_COUNT,
        FULL_RUN_ACCESS_CASE_COUNT,
    ) {
        let missed = coverage.missed_in_access_run();
        assert!(missed.is_empty(), "these situations were reached too rarely: {missed:#?}");
    }
}

#[test]
fn restores_match_reference_model() {
    if let Some(coverage) = run_selected_seeds(
        "restore model",
        restore_cases,
        DEFAULT_RESTORE_CASE_COUNT,
        FULL_RUN_RESTORE_CASE_COUNT,
    ) {
        let missed = coverage.missed_in_restore_run();
        assert!(missed.is_empty(), "these situations were reached too rarely: {missed:#?}");
    }
}

/// Runs the seeds that the environment selects. Returns their coverage if there are enough seeds for a full
/// run.
fn run_selected_seeds<S: Strategy<Value = TestCase>>(
    name: &str,
    case_strategy: fn() -> S,
    short_count: u32,
    full_count: u64,
) -> Option<Coverage> {
    let first_seed = env_number("MODEL_SEED");
    let default_count =
        if env_number("FLASHSALE_FULL") == Some(1) { full_count } else { case_count(short_count).into() };
    let count = env_number("MODEL_CASES").unwrap_or(if first_seed.is_some() { 1 } else { default_count });
    let seeds = first_seed.unwrap_or(0)..first_seed.unwrap_or(0) + count;
    log_uncaptured(&format!("{name}: seeds {} to {}", seeds.start, seeds.end - 1));
    let coverage = run_seeds(seeds, case_strategy);
    log_uncaptured(&format!("{name}: {} commands", coverage.command_count));
    (count >= full_count).then_some(coverage)
}

/// Runs the sequences for `seeds` on one thread per core.
fn run_seeds<S: Strategy<Value = TestCase>>(seeds: Range<u64>, case_strategy: fn() -> S) -> Coverage {
    let next = AtomicU64::new(seeds.start);
    let worker = || {
        let coverage = RefCell::new(Coverage::default());
        let next_seed = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed));
        std::iter::from_fn(next_seed).for_each(|seed| run_seed(seed, &case_strategy(), &coverage));
        coverage.into_inner()
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let spawn = |_| thread::Builder::new().stack_size(WORKER_STACK_BYTES).spawn_scoped(scope, worker);
        let workers: Vec<_> =
            (0..cores).map(spawn).collect::<Result<_, _>>().expect("failed to spawn a thread");
        workers.into_iter().map(|worker| worker.join().unwrap_or_else(|panic| resume_unwind(panic))).sum()
    })
}

/// Runs the sequence for one seed. On failure, panics with a trace of the shrunk sequence.
fn run_seed(seed: u64, case_strategy: &impl Strategy<Value = TestCase>, coverage: &RefCell<Coverage>) {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = ProptestConfig { cases: 1, max_shrink_iters: 4_000, ..ProptestConfig::default() };
    let config = ProptestConfig { failure_persistence: None, ..config };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let result = TestRunner::new_with_rng(config, rng)
        .run(case_strategy, |case| LockstepRunner::new(coverage).run(&case).map_err(TestCaseError::fail));
    match result {
        Ok(()) => {}
        Err(TestError::Fail(_, case)) => {
            panic!("seed {seed} fails:\n{}", failure_trace(&runner::shrink(case)))
        }
        Err(error) => panic!("seed {seed}: {error}"),
    }
}

fn sale_cases() -> impl Strategy<Value = TestCase> {
    let setup = prop_oneof![
        1 => Just(InitialState::Uninitialized),
        20 => Just(InitialState::Sale),
        35 => Just(InitialState::StateMachineV2),
        5 => Just(InitialState::NearIdempotencyKeyLimit),
        5 => Just(InitialState::LargeProductGroup),
    ];
    let step_sequences = prop_oneof![
        step_generators::steps(AVERAGE_STEPS_PER_CASE, TimePace::Fast),
        step_generators::steps(AVERAGE_STEPS_PER_CASE, TimePace::Slow)
    ];
    (setup, step_sequences).prop_map(|(initial_state, steps)| TestCase { initial_state, steps })
}

fn archive_cases() -> impl Strategy<Value = TestCase> {
    let setup = prop_oneof![1 => Just(InitialState::Sale), 7 => Just(InitialState::StateMachineV2)];
    (setup, step_generators::archiving_steps())
        .prop_map(|(initial_state, steps)| TestCase { initial_state, steps })
}

fn access_cases() -> impl Strategy<Value = TestCase> {
    access_steps::access_steps()
        .prop_map(|steps| TestCase { initial_state: InitialState::ScarceStock, steps })
}

fn restore_cases() -> impl Strategy<Value = TestCase> {
    let case =
        prop_oneof![5 => sale_cases().boxed(), 4 => access_cases().boxed(), 1 => archive_cases().boxed()];
    (case, prop::collection::vec(step_generators::restore().boxed(), 1..5)).prop_map(
        |(mut case, restores)| {
            restores.into_iter().for_each(|restore| restore.insert_into(&mut case.steps));
            case
        },
    )
}

/// Returns a step-by-step trace of a case, up to its failure.
fn failure_trace(case: &TestCase) -> String {
    let coverage = RefCell::default();
    let mut runner = LockstepRunner::new(&coverage);
    runner.trace = Some(Vec::new());
    let result = catch_unwind(AssertUnwindSafe(|| runner.run(case)));
    let failure = match result {
        Ok(result) => result.err().unwrap_or_default(),
        Err(_) => "panicked (see the message above)".into(),
    };
    let mut trace = runner.trace.unwrap_or_default();
    trace.push(failure);
    trace.join("\n")
}

/// Writes directly to stderr, bypassing output capture, so that passing runs print their seeds too.
fn log_uncaptured(line: &str) {
    writeln!(std::io::stderr(), "{line}").expect("failed to write to stderr");
}
