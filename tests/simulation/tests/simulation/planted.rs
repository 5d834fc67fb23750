//! Verifies that the simulation detects each injected bug, through the expected invariant and within a
//! bounded number of seeds.

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct SimulationSummary {
    seeds: u64,
    violations: BTreeMap<String, String>,
}

/// Runs the simulation with `bug` enabled, seed after seed, until a run violates an invariant. Returns the
/// violations.
fn find_violations(node_count: u64, bug: &str, seeds_max: u64) -> Vec<String> {
    // Runs are slower if they change cluster membership or split a product's stock over shards (`lanes`). So
    // enable each of those features only for the bug that needs it.
    let focus = match bug {
        "joint-counts-as-done"
        | "vote-before-catching-up"
        | "survey-of-newest-voters"
        | "evacuate-without-room" => "membership",
        "lane-gains-ignored" => "lanes",
        _ if bug.starts_with("missed-") => "duplicates",
        _ => "basic",
    };
    let output = Command::new(env!("CARGO_BIN_EXE_simulation"))
        .args(["run", "--bug", bug, "--until-found", "--json", "--seeds", &seeds_max.to_string()])
        .args(["--nodes", &node_count.to_string(), "--focus", focus])
        .output();
    let summary: SimulationSummary =
        serde_json::from_slice(&output.expect("failed to run the simulation").stdout)
            .expect("invalid summary");
    assert!(!summary.violations.is_empty(), "{bug} was not detected in {} seeds", summary.seeds);
    summary.violations.into_values().collect()
}

/// Asserts that the simulation detects `bug` within the given number of seeds, on a cluster of the given
/// size. Every violation must start with one of `prefixes`, ignoring a leading node id.
fn assert_detected(node_count: u64, bug: &str, seeds_max: u64, prefixes: &[&str]) {
    let violations = find_violations(node_count, bug, seeds_max);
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
#[ignore = "run by .ci/slow-tests"]
fn detects_ack_before_sync() {
    assert_detected(3, "ack-before-sync", 40, &["log conflict", "durability", "failed to start: "]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_vote_after_a_damaged_last_frame() {
    assert_detected(
        3,
        "dropped-frame-trusted",
        100,
        &["log conflict", "durability", "exited unexpectedly: "],
    );
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_survey_that_leaves_out_an_outgoing_voter() {
    assert_detected(
        3,
        "survey-of-newest-voters",
        200,
        &["log conflict", "durability", "exited unexpectedly: ", "panic: "],
    );
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_leader_that_answers_from_an_older_state_than_a_follower() {
    assert_detected(3, "followers-apply-first", 100, &["linearizability"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_unpersisted_vote() {
    assert_detected(3, "vote-forgotten", 40, &["log conflict", "exited unexpectedly: ", "panic: "]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_response_before_first_entry_of_term() {
    // With this bug, a new leader answers before it has applied its term's first entry. The `delivery` check
    // can fail too: such a leader reads an outdated position of an event consumer, and therefore reports
    // delivered events as missed.
    assert_detected(3, "answer-before-blank", 200, &["linearizability", "idempotency", "delivery (I13)"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_refusal_without_leadership_check() {
    assert_detected(3, "no-confirmation", 100, &["linearizability", "idempotency"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_proposals_timed_by_wall_clock() {
    assert_detected(3, "wall-clock", 40, &["hold expiry", "final status"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_delayed_duplicate_after_refusal() {
    assert_detected(3, "late-twin", 100, &["idempotency"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_each_kind_of_change_that_a_new_leader_overlooks() {
    for change in
        ["stock", "quota", "code-use", "buyer", "waitlist", "code-start", "opening", "command", "snapshot"]
    {
        assert_detected(3, &format!("missed-{change}"), 200, &["idempotency"]);
    }
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_stale_refusal_by_follower() {
    assert_detected(3, "stale-refusal", 100, &["linearizability", "idempotency"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_delayed_duplicate_after_refusal_by_follower() {
    assert_detected(3, "unfenced-round", 400, &["idempotency"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_bugs_of_crowd_rounds() {
    assert_detected(3, "stale-admission", 200, &["linearizability"]);
    assert_detected(3, "stale-pause", 400, &["linearizability"]);
    assert_detected(3, "stale-hiding", 600, &["linearizability"]);
    assert_detected(3, "stale-line", 200, &["linearizability"]);
    assert_detected(3, "stale-key", 600, &["idempotency"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_bugs_of_the_short_path() {
    assert_detected(3, "shared-check", 100, &["linearizability"]);
    assert_detected(3, "winner-refused", 40, &["idempotency", "linearizability"]);
    assert_detected(1, "unfenced-short-path", 400, &["idempotency"]);
    assert_detected(3, "unconfirmed-short-path", 600, &["linearizability", "idempotency"]);
}

#[test]
fn detects_units_released_twice() {
    assert_detected(3, "units-twice", 20, &["stock counts", "unit conservation"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_returned_units_restocked_again() {
    assert_detected(3, "restocked-twice", 60, &["stock counts", "unit conservation"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_idempotency_keys_missing_from_snapshots() {
    assert_detected(
        3,
        "keys-not-in-snapshot",
        40,
        // A node cannot load such a snapshot: it fails to start, or exits when its leader sends one.
        &["failed to start: ", "exited unexpectedly: ", "idempotency", "replica agreement"],
    );
}

#[test]
fn detects_newest_request_served_first() {
    assert_detected(3, "newest-first", 60, &["fairness"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_new_idempotency_key_per_provider_call() {
    assert_detected(3, "fresh-keys", 200, &["settlement (I5): "]);
}

#[test]
fn detects_duplicate_charge_after_timeout() {
    assert_detected(3, "charged-at-once", 40, &["single charge", "settlement (I5): charge without an order"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_rejoined_node_that_votes_before_catching_up() {
    assert_detected(
        3,
        "vote-before-catching-up",
        40,
        &["log conflict", "durability", "exited unexpectedly: ", "membership (I19)"],
    );
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_evacuation_without_room() {
    assert_detected(3, "evacuate-without-room", 400, &["room (I25)"]);
}

/// With this bug, a membership change counts as done while a shard is still in joint consensus. The shard can
/// then lose its quorum when the removed node exits.
#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_membership_change_that_ends_in_joint_consensus() {
    assert_detected(3, "joint-counts-as-done", 40, &["membership (I19)", "recovery (I10)"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_sold_out_while_another_lane_has_units() {
    // A lane is one shard's share of a product's stock. The bug answers "sold out" although a lane has just
    // gained units. If that lane is the one that answered, the per-lane linearizability check fails too.
    assert_detected(3, "lane-gains-ignored", 40, &["linearizability", "lanes (I20)"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_bugs_of_quotas_carts_and_codes() {
    assert_detected(3, "quota-per-line", 100, &["quota (I21)"]);
    assert_detected(3, "partial-cart", 40, &["stock counts", "unit conservation"]);
    assert_detected(3, "code-use-uncounted", 40, &["access codes (I22)", "failed to start: "]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_partial_refund_that_is_sent_again_after_a_server_error() {
    assert_detected(3, "refund-sent-again", 200, &["single charge (I4): a refund was paid twice"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_partly_refunded_order_that_a_cancellation_skips() {
    assert_detected(3, "remainder-not-refunded", 60, &["cancellation (I23)"]);
}

#[test]
fn detects_ack_before_sync_with_one_node() {
    assert_detected(1, "ack-before-sync", 40, &["log conflict", "durability", "failed to start: "]);
}

/// With this bug, Raft log entries are purged before their events are synced to the event journal, so a crash
/// loses events. The test uses one node, because a replica with peers would fetch the lost events from them.
#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_log_purged_before_events_are_synced_with_one_node() {
    assert_detected(1, "purge-before-journal", 40, &["delivery (I13)", "journal (I13)"]);
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn detects_missing_leadership_check_with_five_nodes() {
    assert_detected(5, "no-confirmation", 100, &["linearizability", "idempotency"]);
}
