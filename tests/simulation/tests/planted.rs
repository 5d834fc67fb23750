//! Verifies that the simulation detects each injected bug, through the expected invariant and within a
//! bounded number of seeds.

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Summary {
    seeds: u64,
    violations: BTreeMap<String, String>,
}

/// Runs seeds until one has a violation and returns the violations found.
fn find_violations(nodes: u64, bug: &str, seeds: u64) -> Vec<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation"))
        .args(["run", "--bug", bug, "--until-found", "--json", "--seeds", &seeds.to_string()])
        .args(["--nodes", &nodes.to_string()])
        .output();
    let summary: Summary = serde_json::from_slice(&output.expect("failed to run the simulation").stdout)
        .expect("invalid summary");
    assert!(!summary.violations.is_empty(), "{bug} was not detected in {} seeds", summary.seeds);
    summary.violations.into_values().collect()
}

/// Asserts that the bug is detected and that every violation starts with one of `prefixes`, ignoring a
/// leading node id.
fn assert_detected(bug: &str, seeds: u64, prefixes: &[&str]) {
    assert_detected_with_nodes(3, bug, seeds, prefixes);
}

fn assert_detected_with_nodes(nodes: u64, bug: &str, seeds: u64, prefixes: &[&str]) {
    let violations = find_violations(nodes, bug, seeds);
    let is_expected =
        |violation: &String| prefixes.iter().any(|prefix| strip_node_prefix(violation).starts_with(prefix));
    assert!(violations.iter().all(is_expected), "{bug}: {violations:#?}");
}

/// Strips a leading "node N" from a violation.
fn strip_node_prefix(violation: &str) -> &str {
    violation
        .strip_prefix("node ")
        .map_or(violation, |rest| rest.trim_start_matches(char::is_numeric).trim_start())
}

#[test]
fn detects_ack_before_sync() {
    assert_detected("ack-before-sync", 40, &["I3/I8: ", "I3: ", "failed to start: "]);
}

#[test]
fn detects_unpersisted_vote() {
    assert_detected("vote-forgotten", 40, &["I3/I8: ", "exited unexpectedly: ", "panic: "]);
}

#[test]
fn detects_response_before_first_entry_of_term() {
    assert_detected("answer-before-blank", 200, &["I9: ", "I7: "]);
}

#[test]
fn detects_refusal_without_leadership_check() {
    assert_detected("no-confirmation", 100, &["I9: ", "I7: "]);
}

#[test]
fn detects_proposals_timed_by_wall_clock() {
    assert_detected("wall-clock", 40, &["I6: "]);
}

#[test]
fn detects_late_duplicate_after_refusal() {
    assert_detected("late-twin", 400, &["I7: "]);
}

#[test]
fn detects_units_released_twice() {
    assert_detected("units-twice", 20, &["I1/I2: ", "I2: "]);
}

#[test]
fn detects_keys_missing_from_snapshots() {
    assert_detected("keys-not-in-snapshot", 40, &["failed to start: ", "I7: ", "I8: "]);
}

#[test]
fn detects_newest_first_ordering() {
    assert_detected("newest-first", 60, &["I11: "]);
}

#[test]
fn detects_fresh_key_per_provider_call() {
    assert_detected("fresh-keys", 200, &["I5: "]);
}

#[test]
fn detects_duplicate_charge_after_timeout() {
    assert_detected("charged-at-once", 40, &["I4: "]);
}

#[test]
fn detects_ack_before_sync_with_one_node() {
    assert_detected_with_nodes(1, "ack-before-sync", 40, &["I3/I8: ", "I3: ", "failed to start: "]);
}

#[test]
fn detects_missing_leadership_check_with_five_nodes() {
    assert_detected_with_nodes(5, "no-confirmation", 100, &["I9: ", "I7: "]);
}
