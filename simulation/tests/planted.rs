//! Verifies that the simulation detects each injected bug, through the expected invariant and within a
//! bounded number of seeds.

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Figures {
    seeds: u64,
    violations: BTreeMap<String, String>,
}

/// Runs seeds until one has a violation and returns the violations found.
fn found(nodes: u64, bug: &str, seeds: u64) -> Vec<String> {
    let run = Command::new(env!("CARGO_BIN_EXE_simulation"))
        .args(["run", "--bug", bug, "--until-found", "--json", "--seeds", &seeds.to_string()])
        .args(["--nodes", &nodes.to_string()])
        .output();
    let figures: Figures =
        serde_json::from_slice(&run.expect("failed to run the simulation").stdout).expect("invalid summary");
    assert!(!figures.violations.is_empty(), "{bug} was not detected in {} seeds", figures.seeds);
    figures.violations.into_values().collect()
}

/// Asserts that the bug is detected and that every violation starts with one of `prefixes`, ignoring a
/// leading node id.
fn is_found(bug: &str, seeds: u64, by: &[&str]) {
    is_found_with(3, bug, seeds, by);
}

fn is_found_with(nodes: u64, bug: &str, seeds: u64, by: &[&str]) {
    let violations = found(nodes, bug, seeds);
    let is_known = |violation: &String| by.iter().any(|begin| without_node(violation).starts_with(begin));
    assert!(violations.iter().all(is_known), "{bug}: {violations:#?}");
}

/// Strips a leading "node N" from a violation.
fn without_node(violation: &str) -> &str {
    violation
        .strip_prefix("node ")
        .map_or(violation, |of_node| of_node.trim_start_matches(char::is_numeric).trim_start())
}

#[test]
fn an_acknowledgement_before_the_sync_is_found() {
    is_found("ack-before-sync", 40, &["I3/I8: ", "I3: ", "failed to start: "]);
}

#[test]
fn a_vote_that_is_not_written_down_is_found() {
    is_found("vote-forgotten", 40, &["I3/I8: ", "exited unexpectedly: ", "panic: "]);
}

#[test]
fn an_answer_before_the_terms_first_entry_is_found() {
    is_found("answer-before-blank", 200, &["I9: ", "I7: "]);
}

#[test]
fn a_refusal_without_confirmation_is_found() {
    is_found("no-confirmation", 100, &["I9: ", "I7: "]);
}

#[test]
fn proposing_by_the_wall_clock_is_found() {
    is_found("wall-clock", 40, &["I6: "]);
}

#[test]
fn a_late_twin_is_found() {
    is_found("late-twin", 400, &["I7: "]);
}

#[test]
fn units_that_are_given_back_twice_are_found() {
    is_found("units-twice", 20, &["I1/I2: ", "I2: "]);
}

#[test]
fn keys_that_are_missing_in_snapshots_are_found() {
    is_found("keys-not-in-snapshot", 40, &["failed to start: ", "I7: ", "I8: "]);
}

#[test]
fn serving_the_newest_first_is_found() {
    is_found("newest-first", 60, &["I11: "]);
}

#[test]
fn a_key_for_each_call_to_the_bank_is_found() {
    is_found("fresh-keys", 200, &["I5: "]);
}

#[test]
fn a_charge_that_is_taken_again_since_no_answer_came_is_found() {
    is_found("charged-at-once", 40, &["I4: "]);
}

#[test]
fn a_missing_sync_is_found_with_one_node() {
    is_found_with(1, "ack-before-sync", 40, &["I3/I8: ", "I3: ", "failed to start: "]);
}

#[test]
fn a_missing_confirmation_is_found_with_five_nodes() {
    is_found_with(5, "no-confirmation", 100, &["I9: ", "I7: "]);
}
