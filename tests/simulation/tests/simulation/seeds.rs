//! Runs the deterministic cluster simulation with many random seeds, through its command line.
//!
//! A campaign is a series of runs, one per seed. The campaigns here run about a quarter of their seeds unless
//! `FLASHSALE_FULL=1` is set.

use std::collections::BTreeMap;
use std::process::Command;

use serde::Deserialize;

/// The JSON output of `simulation run`.
#[derive(Debug, Deserialize)]
struct CampaignSummary {
    seeds: u64,
    counts: BTreeMap<String, u64>,
    violations: BTreeMap<String, String>,
    /// The names of the `counts` that stayed below their required minimum.
    missing: Vec<String>,
}

/// The JSON output of `simulation replay`.
#[derive(Debug, Deserialize)]
struct RunReport {
    /// A hash of the run's log of events.
    trace: u64,
    counts: BTreeMap<String, u64>,
    violations: Vec<String>,
}

/// Returns the number of seeds for a campaign.
fn seed_count(short_run_count: u64, full_run_count: u64) -> u64 {
    if std::env::var_os("FLASHSALE_FULL").is_some_and(|value| value == "1") {
        full_run_count
    } else {
        short_run_count
    }
}

fn run_simulation(arguments: &[&str]) -> Vec<u8> {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).arg("--json").output();
    output.expect("failed to run the simulation").stdout
}

fn run_campaign(arguments: &[&str]) -> CampaignSummary {
    let stdout = run_simulation(&[&["run"], arguments].concat());
    serde_json::from_slice(&stdout).expect("invalid summary")
}

fn replay(arguments: &[&str]) -> RunReport {
    serde_json::from_slice(&run_simulation(&[&["replay"], arguments].concat())).expect("invalid report")
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn three_node_runs_keep_invariants_and_cover_every_fault() {
    let total_seeds = seed_count(50, 200);
    let summary = run_campaign(&["--seeds", &total_seeds.to_string()]);
    assert!(summary.violations.is_empty(), "{:#?}", summary.violations);
    assert_eq!(summary.seeds, total_seeds);
    assert!(summary.missing.is_empty(), "too rare: {:?} in {:#?}", summary.missing, summary.counts);
    // Leave out the fault that kills a node during joint consensus. It is too rare for the minimum below,
    // because only runs that change the membership have it. The check of `summary.missing` above covers it.
    let is_checked_fault =
        |kind: &str| kind.starts_with("faults effective: ") && !kind.ends_with("joint consensus");
    // Few runs have a lasting fault, so its kinds count together.
    let is_lasting = |kind: &str| {
        let Some(fault) = kind.strip_prefix("faults effective: ") else { return false };
        fault.starts_with("lasting ") || fault.ends_with(" clocks") || fault == "rotten files"
    };
    let lasting_counts = summary.counts.iter().filter(|(kind, _)| is_lasting(kind)).map(|(_, count)| count);
    assert!(lasting_counts.sum::<u64>() >= total_seeds / 40, "{:#?}", summary.counts);

    let effective_fault_counts =
        summary.counts.iter().filter(|(kind, _)| is_checked_fault(kind) && !is_lasting(kind));
    assert_eq!(effective_fault_counts.clone().count(), 23, "{:#?}", summary.counts);
    assert!(
        effective_fault_counts.map(|(_, count)| *count).all(|count| count >= total_seeds / 40),
        "{:#?}",
        summary.counts
    );
    let faultless_runs = summary.counts["runs without an effective fault"];
    assert!(faultless_runs < 5, "{faultless_runs} runs had no effective fault: {:#?}", summary.counts);
    for kind in [
        "responses: done",
        "responses: limit reached",
        "responses: not found",
        "responses: sold out",
        "responses: outcome unknown",
        "bytes from replaced connections",
        "holds checked for late expiry",
        "holds edited",
        "returns",
        "syncs requested",
        "payments captured",
        "payments captured in part",
        "payments abandoned",
        "payments timed out",
        "payment requests failed",
        "outside refunds",
        "dispute changes",
        "event polls with new events",
        "rolling upgrades",
        "snapshots installed",
        "snapshots loaded",
        "node starts",
        "deliveries: refused",
        "deliveries: stalled",
        "deliveries: response lost",
        "deliveries: receiver down",
        "deliveries: cursor moved",
        "events redelivered",
        "events replayed",
        "events delivered redacted",
        "archive files written",
        "archive files rewritten",
        "archived orders read",
        "archived orders restored",
        "archived orders erased",
        "responses: not admitted",
        "modes set",
        "queues changed",
        "queues shuffled",
        "lists joined",
        "lists left",
        "admissions by an operator",
        "admissions in shuffled order",
        "admissions in order of joining",
        "no-shows",
        "offers in order",
        "offers past a larger entry",
        "waitlists cleared",
        "draws committed",
        "draws revealed",
        "draw allocations",
        "draw wins",
        "draw losses",
        "forged beacons",
    ] {
        assert!(
            summary.counts.get(kind).is_some_and(|count| *count > total_seeds / 20),
            "{kind}: {:#?}",
            summary.counts
        );
    }
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn clusters_of_one_five_and_seven_nodes_keep_invariants() {
    for (node_count, total_seeds) in [(1, seed_count(4, 20)), (5, seed_count(3, 12)), (7, seed_count(2, 6))] {
        let summary =
            run_campaign(&["--nodes", &node_count.to_string(), "--seeds", &total_seeds.to_string()]);
        assert!(summary.violations.is_empty(), "{node_count} nodes: {:#?}", summary.violations);
        assert!(
            summary.counts["node starts"] > node_count * total_seeds,
            "no node restarted: {:#?}",
            summary.counts
        );
    }
}

/// Seeds that exposed bugs in earlier builds. A code change can alter a seed's run, so these seeds may no
/// longer trigger those bugs. Each of the bugs therefore also has its own test.
const REGRESSION_SEEDS: [&str; 11] =
    ["33", "44", "54", "66", "841", "1041", "1529", "2571", "2749", "3062", "3484"];

#[test]
#[ignore = "run by .ci/slow-tests"]
fn regression_seeds_pass() {
    for seed in REGRESSION_SEEDS {
        let report = replay(&[seed, "--focus=basic"]);
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
    }
}

#[test]
fn same_seed_reproduces_run() {
    // Search for a seed whose run rewrites archive files. A fixed seed would not do, because any change to
    // the nodes' scheduling changes which seeds get that far.
    let (seed, first) = (13..100)
        .map(|seed: u64| (seed, replay(&[&seed.to_string(), "--focus=basic"])))
        .find(|(_, report)| report.counts.contains_key("archive files rewritten"))
        .expect("a seed has an archive phase");
    let [repeated, other] = [seed, seed + 1].map(|seed| replay(&[&seed.to_string(), "--focus=basic"]));
    assert!(first.violations.is_empty(), "{:#?}", first.violations);
    assert_eq!(first.trace, repeated.trace);
    assert_ne!(first.trace, other.trace);
}

#[test]
fn same_seed_reproduces_run_with_membership_changes_and_stock_lanes() {
    let [first, repeated] = [(); 2].map(|()| replay(&["2", "--focus=membership"]));
    assert!(first.violations.is_empty(), "{:#?}", first.violations);
    assert!(first.counts.contains_key("lanes: transfers"), "choose a seed with lanes: {:#?}", first.counts);
    assert_eq!(first.trace, repeated.trace);
}
