//! Measures how long a three-node cluster with many live (not archived) orders takes to restart.
//!
//! Each flashsale binary under test gets its own cluster, which is filled with orders through the API. The
//! clusters take turns, so only one runs at a time. A restart is timed from starting the nodes until every
//! node has answered a linearizable read (of a different shard per node). The data files stay in the page
//! cache.

mod orders;
pub(super) mod rejoin;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::value_parser;
use procfs::process::Process;
use rustix::process::Signal;
use serde_json::json;

use crate::measure::min_median_max;
use crate::nodes::{Nodes, Topology, production_settings};
use crate::options::RunOptions;
use crate::report::{RatioRow, ScenarioReport, format_thousands};

/// The ways to stop a cluster before a measured restart, each with its description.
const STOP_METHODS: [(&str, Signal); 2] = [("a graceful stop", Signal::TERM), ("kill -9", Signal::KILL)];

#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) run: RunOptions,
    /// Another flashsale binary to compare with.
    #[arg(long, value_name = "PATH")]
    against: Option<PathBuf>,
    /// Number of orders in each cluster.
    #[arg(long, default_value_t = 3_000_000, default_value_if("quick", "true", "15000"))]
    #[arg(value_parser = value_parser!(u64).range(3..=1_000_000_000))]
    orders: u64,
}

/// The duration of one restart, in seconds.
#[derive(Clone, Copy, serde::Serialize)]
struct RestartTiming {
    elapsed: f64,
    /// The CPU time of all nodes.
    cpu: f64,
}

/// One binary's restart timings, with one list for each of [`STOP_METHODS`].
type TimingsByStopMethod = [Vec<RestartTiming>; STOP_METHODS.len()];

pub(crate) fn run(options: &Options, binary: &Path) -> ScenarioReport {
    let binaries = [binary].into_iter().chain(options.against.as_deref());
    let prepare = |binary| (filled_cluster(binary, options.orders), TimingsByStopMethod::default());
    let mut clusters: Vec<_> = binaries.map(prepare).collect();
    for round in 1..=options.run.round_count() {
        for (index, (stop_description, _)) in STOP_METHODS.iter().enumerate() {
            for (cluster, samples) in &mut clusters {
                let sample = measure_restart(cluster, options.orders);
                eprintln!(
                    "round {round}, {}, after {stop_description}: {:.1} s",
                    cluster.launcher.nodes[0].binary.display(),
                    sample.elapsed
                );
                samples[index].push(sample);
                // The next restart measures the next stop method, so stop with that one. A round's last stop,
                // like the one in `filled_cluster`, is therefore graceful, as the following round expects.
                cluster.stop(STOP_METHODS[(index + 1) % STOP_METHODS.len()].1);
            }
        }
    }
    build_report(options.orders, &clusters[0].1, clusters.get(1).map(|(_, samples)| samples))
}

/// Returns a stopped cluster with `order_count` orders.
fn filled_cluster(binary: &Path, order_count: u64) -> Nodes {
    eprintln!("{}: placing {} orders", binary.display(), format_thousands(order_count as f64));
    let mut cluster = Nodes::create(binary, Topology::default(), production_settings());
    cluster.start();
    orders::place_orders(&mut cluster, order_count);

    for pid in cluster.pids() {
        let peak_kib = Process::new(pid).unwrap().status().unwrap().vmhwm.unwrap();
        eprintln!("a node's peak memory: {} MiB", peak_kib >> 10);
    }

    cluster.stop(Signal::TERM);
    cluster
}

fn measure_restart(cluster: &mut Nodes, order_count: u64) -> RestartTiming {
    let started_at = Instant::now();
    cluster.start();
    orders::verify_order_count(cluster, order_count);
    let sample = RestartTiming { elapsed: started_at.elapsed().as_secs_f64(), cpu: cluster.cpu_seconds() };
    orders::verify_retries(cluster, order_count);
    sample
}

fn build_report(
    order_count: u64,
    measured_timings: &TimingsByStopMethod,
    other_timings: Option<&TimingsByStopMethod>,
) -> ScenarioReport {
    let median =
        |samples: &[RestartTiming], value: fn(&RestartTiming) -> f64| min_median_max(samples, value)[1];
    let describe = |samples: &[RestartTiming]| {
        let [min, elapsed, max] = min_median_max(samples, |sample| sample.elapsed);
        format!("{elapsed:.1} s ({min:.1} to {max:.1}), {:.1} s of CPU", median(samples, |sample| sample.cpu))
    };
    let (mut text, mut ratio_rows, mut results) = (String::new(), Vec::new(), Vec::new());
    for (index, (stop_description, _)) in STOP_METHODS.iter().enumerate() {
        let (own, other) = (&measured_timings[index], other_timings.map(|samples| &samples[index]));
        let measurement =
            format!("Restart with {} orders after {stop_description}", format_thousands(order_count as f64));
        writeln!(text, "{measurement}: {}", describe(own)).unwrap();
        results.push(json!({ "after": stop_description, "measured": own, "against": other }));
        let Some(other) = other else { continue };
        let pairs: Vec<_> = own.iter().zip(other).collect();
        let ratio = min_median_max(&pairs, |(own, other)| own.elapsed / other.elapsed);
        writeln!(text, "  the other binary: {}; ratio {:.2}", describe(other), ratio[1]).unwrap();
        let [own, other] = [own, other].map(|samples| median(samples, |sample| sample.elapsed));
        ratio_rows.push(RatioRow {
            measurement: format!("{measurement} ÷ the other binary's"),
            figures: format!("{own:.1} s ÷ {other:.1} s"),
            ratio,
        });
    }
    ScenarioReport { text, json: json!({ "orders": order_count, "restarts": results }), ratio_rows }
}
