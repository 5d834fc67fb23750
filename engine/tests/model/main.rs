//! Model-based test: compares the engine with a simple, independent reference model.
//!
//! Random sequences over a few products, buyers and keys run on the model (`reference`) and on two replicas.
//! The first replica applies one command at a time and is randomly replaced by its own snapshot. After each
//! command, its outcome, response, stock, views, deadlines and events must match the model, and its hash must
//! survive a snapshot round trip. The second replica applies the same commands in larger batches and must
//! produce the same outcomes, events and hash.
//!
//! Runs are deterministic. `MODEL_SEED=7` runs one seed, `MODEL_CASES=10000` sets the number of seeds, and
//! both together run that many from the given seed. A failure prints its seed and a trace of the shrunk
//! sequence. `required_coverage.rs` lists the situations that a full run must reach.

mod compare;
mod expected;
mod moves;
mod names;
mod pick;
mod provider;
mod reference;
mod replicas;
mod resolve;
mod scopes;
mod shorten;
mod tally;
mod trial;
mod words;

use std::cell::RefCell;
use std::io::Write;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};

use moves::Pace;
use tally::Tally;
use trial::{Before, Case, Trial};

/// The default number of sequences per run, and their average length.
const CASES: u64 = 1_300;
const MOVES: usize = 200;
/// The minimum number of random commands in a full run.
const COMMANDS_LEAST: u64 = 200_000;

#[test]
fn the_engine_does_what_the_model_says() {
    let first = setting("MODEL_SEED");
    let cases = setting("MODEL_CASES").unwrap_or(if first.is_some() { 1 } else { CASES });
    let seeds = first.unwrap_or(0)..first.unwrap_or(0) + cases;
    say(&format!("model: seeds {} to {}", seeds.start, seeds.end - 1));
    let tally = play_all(seeds);
    say(&format!("model: {} commands", tally.commands));
    if cases >= CASES {
        assert!(tally.commands >= COMMANDS_LEAST, "only {} commands were run", tally.commands);
        let missed = tally.missed();
        assert!(missed.is_empty(), "these situations were reached too rarely: {missed:#?}");
    }
}

/// Runs the sequences for `seeds` on one thread per core.
fn play_all(seeds: Range<u64>) -> Tally {
    let next = AtomicU64::new(seeds.start);
    let player = || {
        let tally = RefCell::new(Tally::default());
        let take = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| seeds.contains(seed));
        std::iter::from_fn(take).for_each(|seed| play(seed, &tally));
        tally.into_inner()
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        let players: Vec<_> = (0..cores).map(|_| scope.spawn(player)).collect();
        players.into_iter().map(|player| player.join().unwrap_or_else(|panic| resume_unwind(panic))).sum()
    })
}

/// Runs the sequence for one seed. On failure, panics with a trace of the shrunk sequence.
fn play(seed: u64, tally: &RefCell<Tally>) {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = ProptestConfig { cases: 1, max_shrink_iters: 4_000, ..ProptestConfig::default() };
    let config = ProptestConfig { failure_persistence: None, ..config };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let result = TestRunner::new_with_rng(config, rng)
        .run(&cases(), |case| Trial::new(tally).play(&case).map_err(TestCaseError::fail));
    match result {
        Ok(()) => {}
        Err(TestError::Fail(_, case)) => panic!("seed {seed} fails:\n{}", story(&shorten::shorten(case))),
        Err(error) => panic!("seed {seed}: {error}"),
    }
}

fn cases() -> impl Strategy<Value = Case> {
    let before = prop_oneof![
            1 => Just(Before::Nothing),
            15 => Just(Before::Sale),
    30 => Just(Before::Upgraded),
            5 => Just(Before::Crowd),
            5 => Just(Before::Wide),
        ];
    let moves = prop_oneof![moves::moves(MOVES, Pace::Brisk), moves::moves(MOVES, Pace::Calm)];
    (before, moves).prop_map(|(before, moves)| Case { before, moves })
}

/// Returns a step-by-step trace of a case, up to its failure.
fn story(case: &Case) -> String {
    let tally = RefCell::default();
    let mut trial = Trial::new(&tally);
    trial.story = Some(Vec::new());
    let played = catch_unwind(AssertUnwindSafe(|| trial.play(case)));
    let end = match played {
        Ok(played) => played.err().unwrap_or_default(),
        Err(_) => "panicked (see the message above)".into(),
    };
    let mut story = trial.story.unwrap_or_default();
    story.push(end);
    story.join("\n")
}

fn setting(name: &str) -> Option<u64> {
    let value = std::env::var_os(name)?;
    Some(
        value
            .to_str()
            .and_then(|value| value.parse().ok())
            .expect("the environment variable must be a number"),
    )
}

/// Writes directly to stderr, bypassing output capture, so that passing runs print their seeds too.
fn say(line: &str) {
    writeln!(std::io::stderr(), "{line}").expect("failed to write to stderr");
}
