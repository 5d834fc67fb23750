//! Measures throughput while a fourth node takes over a quarter of the replicas in a three-node cluster.
//!
//! Each round starts a new cluster. Otherwise the reservations from earlier rounds would make the replicas
//! larger and slower to move.

use std::path::Path;
use std::process::{Child, Stdio};

use clap::Args;
use cluster::{NodeRole, flashsale_binary};
use serde_json::json;

use super::LoadOptions;
use super::fixture::{ClusterFixture, WAIT_TIMEOUT};
use super::load_measurement::{self, LoadCase, ReservationLoad, RoundResult};
use crate::measure::min_median_max;
use crate::nodes::{AMPLE_STOCK, DEFAULT_NODE_COUNT, RUNTIME, Topology};
use crate::report::ScenarioReport;

const SHARD_COUNT: u16 = 12;
/// The zero-based number of the node that joins the cluster.
const SPARE_NODE: u16 = DEFAULT_NODE_COUNT;
const SPARE_NODE_ID: u64 = SPARE_NODE as u64 + 1;
/// How long throughput is measured before the replicas move, in intervals of `--seconds`.
const BASELINE_INTERVALS: usize = 3;

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("3")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) load: LoadOptions,
    /// Number of reservations to create before the measurement starts.
    #[arg(long, default_value_t = 500_000, default_value_if("quick", "true", "1000"))]
    holds: u64,
}

pub(super) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let mut cases = ["holds before the move", "holds during the move", "holds in its slowest interval"]
        .map(|name| LoadCase { name: name.to_owned(), rounds: Vec::new() });
    let mut audit_reports = Vec::new();
    for round in 1..=options.load.run.round_count() {
        let mut fixture = ClusterFixture::start(
            format!("round {round}"),
            binary,
            Topology {
                spare_node_ids: &[SPARE_NODE_ID],
                ..options.load.topology(DEFAULT_NODE_COUNT, SHARD_COUNT)
            },
            None,
        );
        let [before, during] = measure(&mut fixture, options);
        let slowest = during
            .iter()
            .min_by(|one, other| one.attempts_per_second().total_cmp(&other.attempts_per_second()))
            .unwrap();
        for (case, round) in
            cases.iter_mut().zip([RoundResult::join(&before), RoundResult::join(&during), slowest.clone()])
        {
            case.rounds.push(round);
        }
        let moved_replica_count = fixture
            .wait_for_leaders()
            .iter()
            .filter(|shard| shard.members().any(|node| node == SPARE_NODE))
            .count();
        assert_eq!(
            moved_replica_count,
            usize::from(SHARD_COUNT * DEFAULT_NODE_COUNT / (DEFAULT_NODE_COUNT + 1)),
            "replicas on the new node"
        );
        audit_reports.push(fixture.audit_and_report());
    }
    let [before, during, slowest] = &cases;
    let seconds @ [min, median, max] = min_median_max(&during.rounds, |round| round.seconds);
    let move_report = ScenarioReport {
        text: format!(
            "The move took {median:.1} s ({min:.1} to {max:.1}). Its elections include leadership transfers."
        ),
        json: json!({ "move_seconds": seconds }),
        ratio_rows: vec![during.throughput_ratio_row(before), slowest.throughput_ratio_row(before)],
    };
    ScenarioReport::join(
        [load_measurement::medians_report(&cases), move_report].into_iter().chain(audit_reports),
    )
}

/// Adds the spare node under load. Returns the results of the intervals before and while the replicas move.
fn measure(
    fixture: &mut ClusterFixture,
    Options { load: load_options, holds }: &Options,
) -> [Vec<RoundResult>; 2] {
    let load = ReservationLoad::batched_reservations(
        fixture,
        fixture.create_products("plenty", SHARD_COUNT, AMPLE_STOCK, 1),
    );
    RUNTIME.block_on(fixture.cluster.launcher.start_joining_nodes(&[SPARE_NODE_ID], NodeRole::Storage));
    let (mut run_interval, interval) =
        (load.connect(fixture, load_options), load_options.run.round_duration());
    while fixture.granted_hold_count() < *holds {
        assert!(run_interval(interval).attempts > 0, "the cluster grants no holds");
    }
    let before = (0..BASELINE_INTERVALS).map(|_| run_interval(interval)).collect();
    let (mut add_node_process, mut during) = (spawn_add_node_command(fixture), Vec::new());
    let status = loop {
        let interval_result = run_interval(interval);
        let status = add_node_process.try_wait().unwrap();
        // Discard the interval in which the move ended, because its remainder after the move would inflate
        // the throughput. Keep it only if there is no other interval.
        during.extend((status.is_none() || during.is_empty()).then_some(interval_result));
        if let Some(status) = status {
            break status;
        }
    };
    assert!(status.success(), "`cluster add-node` failed with {status}");
    [before, during]
}

fn spawn_add_node_command(fixture: &ClusterFixture) -> Child {
    let cluster = &fixture.cluster;
    cluster
        .launcher
        .command(flashsale_binary(), &[1])
        .args(["cluster", "add-node", &format!("{SPARE_NODE_ID}={}", cluster.peer_address(SPARE_NODE))])
        .args(["--within", &format!("{}s", WAIT_TIMEOUT.as_secs())])
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}
